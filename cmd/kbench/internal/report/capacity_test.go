package report

import (
	"strings"
	"testing"
	"time"

	"kserver/internal/machine"
)

// A search whose producers have doubled: a short step held more than the result, and steps failed below it.
func TestEveryStepIsDrawn(t *testing.T) {
	step := func(rate float64, producers int, long, sustained bool) *Step {
		return &Step{Rate: rate, BytesPerSecond: 1e3 * rate, Producers: producers, Long: long, Sustained: sustained, P99: time.Millisecond}
	}
	c := &Capacity{RecordsPerSecond: 2740, Producers: 8, P99Bound: time.Second, Steps: []*Step{
		step(2000, 4, false, false), step(2000, 4, false, false), step(8720, 8, false, true),
		step(3000, 8, true, false), step(2740, 8, true, true),
	}}
	charts, points := NewCharts(""), map[string]int{}
	charts.AddSteps("", 0, c)
	for _, s := range charts.Capacity.Series {
		points[s.Name] = len(s.Points)
	}
	if points["sustained"] != 1 || points["held for a short step"] != 1 || points["p99 above the bound"] != 3 {
		t.Errorf("the plot has %v", points)
	}
	var table strings.Builder
	if err := (&Result{Capacity: c}).WriteTable(&table); err != nil {
		t.Fatal(err)
	}
	if text := table.String(); strings.Count(text, "above the bound") != 3 || strings.Count(text, "sustained, ") != 1 {
		t.Error(text)
	}
}

func TestASharedQuotaIsNotKbenchsOwn(t *testing.T) {
	r := Result{CPUQuota: &machine.Throttling{Cores: 0.2, Periods: 10, Throttled: 10}, Client: Cost{Cores: 0.12}}
	r.WarnOfOwnLimits()
	if len(r.Warnings) != 1 || !strings.HasPrefix(r.Warnings[0], SharedQuota) {
		t.Errorf("%q", r.Warnings)
	}
}

func TestAFullMachineIsNormalWithoutARate(t *testing.T) {
	r := Result{Lateness: &Lateness{8 * time.Millisecond, 18 * time.Millisecond}, Produce: new(Flow)}
	r.Produce.Latency.Count, r.Produce.Latency.P99 = 1, 3*time.Millisecond
	r.WarnOfOwnLimits()
	if len(r.Warnings) > 0 {
		t.Errorf("%q", r.Warnings)
	}
}

func TestOwnLimits(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		late      Lateness
		throttled int64
		want      string
	}{
		"on time":               {Lateness{ms, 20 * ms}, 0, ""},
		"hardly throttled":      {Lateness{ms, 20 * ms}, 2, ""},
		"starved":               {Lateness{ms, 20 * ms}, 90, "limited by kbench: a CPU quota of 0.1 cores throttled it in 90 of 100 periods"},
		"late for half the p99": {Lateness{60 * ms, 90 * ms}, 0, "kbench was late: by 60ms at p99"},
		"late by its quota":     {Lateness{60 * ms, 90 * ms}, 9, "in 9 of 100 periods"},
		"one pause in an hour":  {Lateness{ms, 2 * time.Second}, 0, "and 2s at most"},
	} {
		r := Result{Lateness: &c.late, Client: Cost{Cores: 0.1}, Produce: &Flow{TargetRate: 1}}
		r.CPUQuota = &machine.Throttling{Cores: 0.1, Periods: 100, Throttled: c.throttled}
		r.Produce.Latency.Count, r.Produce.Latency.P99 = 1, 100*ms
		r.WarnOfOwnLimits()
		if got := strings.Join(r.Warnings, ""); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: %q", name, got)
		}
	}
}
