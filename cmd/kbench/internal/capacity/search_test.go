package capacity

import (
	"errors"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"kserver/cmd/kbench/internal/report"
	"kserver/internal/machine"
)

// model is a cluster that sustains limit, and burst times as much in a short step.
type model struct {
	limit, burst float64
	quota        bool
	perProducer  float64 // the most that one producer sends; 0 is no limit
	fixed        bool    // the search must not add producers
	buffered     int
	local        bool
	linger       time.Duration
	hiccup       func(int) bool // whether step n is slow by chance
	pause        func(int) bool // whether the cluster stops for most of step n
	adjust       func(*report.Step)
	steps        int
}

func (m *model) try(s *report.Step) error {
	limit := m.limit
	if m.perProducer > 0 {
		limit = min(limit, m.perProducer*float64(s.Producers))
	}
	if !s.Long {
		limit *= max(1, m.burst)
	} else if m.quota && !s.PastBurst {
		limit *= 1.3 // a bucket of tokens for ten seconds
	}
	s.BytesPerSecond, s.Achieved, s.P99 = 1000*s.Rate, min(s.Rate, limit), time.Millisecond
	s.Behind, s.Lateness = s.Rate > limit, &report.Lateness{P99: 100 * time.Microsecond, Max: time.Millisecond}
	s.Throttled = s.Behind && m.quota
	if m.steps++; m.hiccup != nil && m.hiccup(m.steps) {
		s.P99 = time.Second
	}
	if m.pause != nil && m.pause(m.steps) {
		s.Behind, s.Achieved = true, s.Achieved/3
	}
	if m.adjust != nil {
		m.adjust(s)
	}
	s.Sustained = !s.Behind && s.P99 <= 20*time.Millisecond
	return nil
}

func search(t *testing.T, m *model, maxRate float64) (*report.Capacity, *report.Step) {
	t.Helper()
	s := Search{Start: 1000, Max: maxRate, Precision: 0.05, Try: m.try, Cores: 4, Producers: 4, MaxProducers: 32, FixedProducers: m.fixed}
	s.Bound, s.OwnWait, s.Local, s.Buffered = 20*time.Millisecond, m.linger, m.local, m.buffered
	found, best, err := s.Run()
	if err != nil {
		t.Fatal(err)
	}
	if best != nil && (!best.Long || !best.Sustained || best.Rate != found.RecordsPerSecond) || len(found.Steps) > 50 {
		t.Fatalf("the result is %+v, after %d steps", best, len(found.Steps))
	}
	return found, best
}

func TestFindsTheLimitDespiteBurstsAndAHiccup(t *testing.T) {
	for seed := range uint64(2000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		m := &model{limit: 50 * math.Pow(1e5, rng.Float64()), burst: 1 + 3*rng.Float64(), quota: seed%2 == 0}
		slow := rng.IntN(4) // among the first short steps
		m.hiccup = func(n int) bool { return n == slow && m.limit > 8000 }
		found, _ := search(t, m, 0)
		want := map[bool]string{true: report.LimitQuota, false: report.LimitCluster}[m.quota]
		if r := found.RecordsPerSecond; r > m.limit || r < m.limit/1.0501 || found.Limit != want {
			t.Fatalf("seed %d: found %v and %s for %+v", seed, r, found.Limit, m)
		}
	}
}

func TestShortStepsCannotCapTheResult(t *testing.T) {
	for first := 1; first < 6; first++ {
		found, _ := search(t, &model{limit: 1e5, pause: func(n int) bool { return n == first+1 || n == first+2 }}, 0)
		if found.RecordsPerSecond < 1e5/1.0501 {
			t.Errorf("found %v after a pause in step %d", found.RecordsPerSecond, first+1)
		}
	}
}

func TestNoSinglePauseCapsTheResult(t *testing.T) {
	for _, quota := range []bool{false, true} {
		for at := range 40 {
			now := func(n int) bool { return n == at }
			for _, m := range []*model{{limit: 1e5, burst: 4, quota: quota, pause: now}, {limit: 1e5, burst: 4, quota: quota, hiccup: now}} {
				if found, _ := search(t, m, 0); found.RecordsPerSecond < 0.75*m.limit {
					t.Errorf("quota %t: found %v after a pause in step %d", quota, found.RecordsPerSecond, at)
				}
			}
		}
	}
}

// A long step that goes worse than one at a higher rate did not fail because of its load.
func TestRepeatsALongStepThatContradictsAnother(t *testing.T) {
	long := 0
	found, _ := search(t, &model{limit: 1e5, adjust: func(s *report.Step) {
		if s.Long {
			if long++; s.Rate > 9.3e4 {
				s.P99 = 30 * time.Millisecond
			} else if long == 3 {
				s.P99 = time.Second
			}
		}
	}}, 0)
	if steps := found.Steps; long < 4 || found.RecordsPerSecond < 9.3e4/1.0501 {
		t.Errorf("found %v in %d steps", found.RecordsPerSecond, len(steps))
	}
	repeated := false
	for i, s := range found.Steps[1:] {
		repeated = repeated || s.Long && found.Steps[i].P99 == time.Second && found.Steps[i].Rate == s.Rate
	}
	if !repeated {
		t.Error("the slow step was not repeated")
	}
}

func TestAddsProducersUntilTheyAreNotTheLimit(t *testing.T) {
	onlyInLongSteps := func(s *report.Step) { s.Behind = s.Behind || s.Long && s.Rate > 700*float64(s.Producers) }
	for _, m := range []*model{{limit: 9000, perProducer: 700}, {limit: 9000, adjust: onlyInLongSteps}} {
		found, best := search(t, m, 0)
		if best.Rate < m.limit/1.0501 || best.Producers != 16 || found.Producers != 16 || found.Limit != report.LimitCluster {
			t.Errorf("%d producers: %s", best.Producers, found.Sentence())
		}
	}
}

func TestNamesTheLimit(t *testing.T) {
	cpu := func(cores, busy float64) func(*report.Step) {
		return func(s *report.Step) { s.ClientCores, s.BusyPercent = cores, busy }
	}
	quota := func(throttled int64, used float64) func(*report.Step) {
		return func(s *report.Step) {
			s.ClientCores, s.CPUQuota = used, &machine.Throttling{Cores: 0.05, Periods: 467, Throttled: throttled}
		}
	}
	slightlyLate := func(s *report.Step) {
		if s.Rate > 5000 {
			s.P99, s.Lateness.P99 = 25*time.Millisecond, 8*time.Millisecond
		}
	}
	late := func(busy float64) func(*report.Step) {
		return func(s *report.Step) {
			s.BusyPercent, s.Lateness = busy, &report.Lateness{P99: time.Second, Max: 2 * time.Second}
		}
	}
	lingers := func(s *report.Step) { s.P99 += 20 * time.Millisecond }
	smallBuffer := model{limit: 9000, fixed: true, local: true, buffered: 2, adjust: cpu(1, 99)}
	onlyConsumers := func(s *report.Step) { s.OnlyConsumers = s.Behind }
	for name, tt := range map[string]struct {
		model         model
		maxRate       float64
		limit, reason string
	}{
		"cluster":             {model{limit: 9000, adjust: cpu(1, 30)}, 0, report.LimitCluster, "the backlog grew"},
		"own CPUs":            {model{limit: 9000, adjust: cpu(3.7, 95)}, 0, report.LimitKbench, "3.7 of its 4 cores"},
		"busy machine":        {model{limit: 9000, adjust: cpu(1, 99)}, 0, report.LimitKbench, "99 % busy"},
		"producers":           {model{limit: 9000, perProducer: 1000, fixed: true}, 0, report.LimitKbench, "more than its 4 producers"},
		"all producers":       {model{limit: 9000, perProducer: 200}, 0, report.LimitKbench, "more than 32 producers"},
		"CPU quota":           {model{limit: 9000, adjust: quota(457, 0.05)}, 0, report.LimitKbench, "throttled it in 457 of 467 periods"},
		"harmless CPU quota":  {model{limit: 9000, adjust: quota(3, 0.04)}, 0, report.LimitCluster, "of its quota of 0.05"},
		"shared CPU quota":    {model{limit: 9000, adjust: quota(457, 0.01)}, 0, report.LimitUnknown, "share that quota"},
		"late by the margin":  {model{limit: 9000, adjust: slightlyLate}, 0, report.LimitUnknown, "ran late by 8ms"},
		"small buffer":        {smallBuffer, 0, report.LimitUnknown, "--buffered"},
		"late":                {model{limit: 9000, adjust: late(10)}, 0, report.LimitKbench, "ran late by 1s"},
		"late on shared CPUs": {model{limit: 9000, local: true, adjust: late(99)}, 0, report.LimitUnknown, "a machine of its own"},
		"linger":              {model{limit: 9000, linger: 20 * time.Millisecond, adjust: lingers}, 0, report.LimitKbench, "--linger"},
		"harmless linger":     {model{limit: 9000, linger: time.Millisecond, adjust: lingers}, 0, report.LimitCluster, "the p99 was 21ms"},
		"consumers":           {model{limit: 9000, adjust: onlyConsumers}, 0, report.LimitUnknown, "more consumers"},
		"max rate":            {model{limit: 9000}, 5000, report.LimitMaxRate, "--max-rate"},
	} {
		if found, _ := search(t, &tt.model, tt.maxRate); found.Limit != tt.limit || !strings.Contains(found.Sentence(), tt.reason) {
			t.Errorf("%s: %s: %s", name, found.Limit, found.Sentence())
		}
	}
}

func TestNoRateMeetsTheBound(t *testing.T) {
	for _, m := range []*model{{limit: 1e6, hiccup: func(int) bool { return true }}, {limit: 1}} {
		found, best := search(t, m, 0)
		if best != nil || found.RecordsPerSecond != 0 || !strings.HasPrefix(found.Sentence(), "No rate") || found.Limit != report.LimitCluster {
			t.Errorf("%+v: %s", best, found.Sentence())
		}
	}
}

func TestAFaultEndsTheSearchWithoutAResult(t *testing.T) {
	broken := errors.New("broken")
	whole, _ := search(t, &model{limit: 9000}, 0)
	for fails := range len(whole.Steps) {
		m := &model{limit: 9000}
		s := Search{Start: 1000, Precision: 0.05, Cores: 4, Producers: 4, MaxProducers: 32, Try: func(s *report.Step) error {
			if m.steps == fails {
				return broken
			}
			return m.try(s)
		}}
		if _, _, err := s.Run(); !errors.Is(err, broken) {
			t.Errorf("a fault in step %d: %v", fails, err)
		}
	}
}
