package comparison

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/cmd/kbench/scenario"
)

// modelled compares a steady system with one whose result is a function of the seconds for which it has been under load. It returns
// the verdict on the first line, and the second system's load in all.
func modelled(t *testing.T, file string, theirs func(program []string, loaded float64) string) (_ Advantage, loaded float64) {
	t.Helper()
	var log []string
	now := time.Unix(0, 0)
	o := options(t, &log, func(_ context.Context, program []string) (json.RawMessage, string, error) {
		if slices.Contains(program, "h:1") {
			return json.RawMessage(p50(10)), "", nil
		}
		if slices.Contains(program, "--beside") {
			return json.RawMessage(theirs(program, 0)), "", nil
		}
		const each = 5
		now, loaded = now.Add(each*time.Second), loaded+each
		return json.RawMessage(theirs(program, loaded)), "", nil
	})
	var err error
	if o.Scenario, err = scenario.Parse("model", "title model\n"+file); err != nil {
		t.Fatal(err)
	}
	o.Rounds, o.MaxWarmUp, o.Now = 5, 3*time.Minute, func() time.Time { return now }
	out, err := Compare(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	lines := linesOf(t, out)
	return lines[0].Advantages[0], loaded
}

const oneRun = "run load produce\nshow produce.p50\n"

func p50(ms float64) string {
	return fmt.Sprintf(`{"produce":{"latency":{"count":9,"p50_ns":%.0f}}}`, ms*1e6)
}

// A system whose p50 falls from 432 to 49 ms is measured when it has arrived there, also with noise.
func TestMeasuresWhenSettled(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		a, _ := modelled(t, oneRun, func(_ []string, loaded float64) string {
			return p50((49 + 383*math.Exp(-loaded/15)) * (1 + 0.1*rng.Float64()))
		})
		if a.Void != "" || a.Factor < 4.9 || a.Factor > 5.6 {
			t.Fatalf("seed %d: %v", seed, a)
		}
	}
}

func TestASteadySystemWarmsUpBriefly(t *testing.T) {
	a, loaded := modelled(t, oneRun, func([]string, float64) string { return p50(20) })
	if want := 5.0 * (1 + minPasses + 5); a.Void != "" || loaded != want {
		t.Errorf("%v after %v s of load, want %v s", a, loaded, want)
	}
}

func TestPassesOnlyShortenACommand(t *testing.T) {
	for command, want := range map[string]string{
		"consume --at-end stop --warm-up 0s": "consume --at-end stop --warm-up 0s",
		"produce -d 10m --warm-up=1m -p 3":   "produce -d 3s --warm-up 3s -p 3",
	} {
		if got := shortened(strings.Fields(command), 3*time.Second).String(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestNoVerdictUnlessSettled(t *testing.T) {
	for name, theirs := range map[string]func(loaded float64) string{
		"always improves": func(loaded float64) string { return p50(1e4 / loaded) },
		"improves after a plateau": func(loaded float64) string {
			if loaded > 35 {
				return p50(50)
			}
			return p50(100)
		},
		"still compiles": func(float64) string { return `{"broker":{"cpu_seconds":1,"compiler_seconds":0.4},` + p50(20)[1:] },
	} {
		a, loaded := modelled(t, oneRun, func(_ []string, loaded float64) string { return theirs(loaded) })
		if a.String() != "no verdict: not settled on theirs" || loaded > 220 {
			t.Errorf("%s: %v after %v s of load", name, a, loaded)
		}
	}
}

func TestNoVerdictWithoutOverlap(t *testing.T) {
	for lead, want := range map[int]string{0: "", 2: "", 3: "no overlap on theirs", 9: "no overlap on theirs", -4: "no overlap on theirs"} {
		a, _ := modelled(t, "run load produce\nbeside other produce --beside\nshow produce.p50@load\n", func(program []string, _ float64) string {
			from := time.Unix(100, 0)
			if slices.Contains(program, "--beside") {
				from = from.Add(time.Duration(lead) * time.Second)
			}
			return fmt.Sprintf(`{"measured_from":%q,"measured_seconds":5,`, from.Format(time.RFC3339)) + p50(20)[1:]
		})
		if a.Void != want {
			t.Errorf("the concurrent run begins after %d s: %v", lead, a)
		}
	}
}

func TestNoVerdictAfterABriefOverlap(t *testing.T) {
	a, _ := modelled(t, "run load produce\nbeside other produce --beside\nshow produce.p50@load\n", func(program []string, _ float64) string {
		seconds := 2.0
		if slices.Contains(program, "--beside") {
			seconds = 0.05
		}
		return fmt.Sprintf(`{"measured_from":"2030-01-01T00:00:00Z","measured_seconds":%v,`, seconds) + p50(20)[1:]
	})
	if a.Void != "no overlap on theirs" {
		t.Error(a)
	}
}

func TestAFailedRunIsNotRepeated(t *testing.T) {
	var log []string
	failed := false
	o := options(t, &log, func(ctx context.Context, program []string) (json.RawMessage, string, error) {
		if failed || !slices.Contains(program, "tail-1") {
			return good(ctx, program)
		}
		failed = true
		return json.RawMessage(`{"warnings":["kbench was late: by 2s"],"other_cores":2}`), "111 records failed", nil
	})
	o.MaxOthers = 0.5
	if out, err := Compare(t.Context(), o); err != nil || !out.Faulty() {
		t.Errorf("the failure is lost: %v", err)
	}
}

func TestTheErrorOfAConcurrentRunIsTheCause(t *testing.T) {
	var log []string
	o := options(t, &log, func(ctx context.Context, program []string) (json.RawMessage, string, error) {
		switch {
		case !strings.HasPrefix(program[len(program)-1], "--start-together"):
			return good(ctx, program)
		case program[1] == "consume":
			return nil, "", errors.New("too many consumers")
		}
		<-ctx.Done() // it waits for the other
		return nil, "", ctx.Err()
	})
	if _, err := Compare(t.Context(), o); err == nil || !strings.Contains(err.Error(), "run readers: too many consumers") {
		t.Error(err)
	}
}

// A run in which kbench was late is repeated. If it stays late, its latencies get no verdict.
func TestLateRuns(t *testing.T) {
	for lateRuns, want := range map[int]string{maxAgain: "", maxAgain + 1: "kbench was late on theirs"} {
		a, _ := modelled(t, "run load produce -t r{round}\nshow produce.p50\n", func(program []string, _ float64) string {
			if lateRuns == 0 || !strings.Contains(strings.Join(program, " "), "-t r3") {
				return p50(20)
			}
			lateRuns--
			return `{"warnings":["kbench was late: by 2s"],` + p50(20)[1:]
		})
		if a.Void != want {
			t.Errorf("%v, want %q", a, want)
		}
	}
}

func TestNoPasses(t *testing.T) {
	var log []string
	runs := map[bool]int{}
	o := options(t, &log, func(_ context.Context, program []string) (json.RawMessage, string, error) {
		runs[slices.Contains(program, "h:1")]++
		return json.RawMessage(p50(10)), "", nil
	})
	var err error
	if o.Scenario, err = scenario.Parse("model", "title model\n"+oneRun); err != nil {
		t.Fatal(err)
	}
	o.Rounds, o.MaxWarmUp, o.Now, o.Systems[0].NoPasses = 3, time.Minute, time.Now, true
	if _, err := Compare(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	if without, with := runs[true], runs[false]; without != 1+o.Rounds || with != without+minPasses {
		t.Errorf("%d runs without passes, and %d with them", without, with)
	}
}

func TestCPUWithoutCompiler(t *testing.T) {
	const result = `{"broker":{"cpu_seconds":8,"compiler_seconds":2,"cpu_seconds_per_gb":4,"cpu_seconds_per_million_records":8}}`
	for name, want := range map[string]float64{"broker.cpu_gb": 4, "broker.net_cpu_gb": 3, "broker.net_cpu_record": 6} {
		f := figureOf(name)
		if got, _ := f.in(json.RawMessage(result)); got != want {
			t.Errorf("%s is %v, want %v", name, got, want)
		}
		if got, ok := f.in(json.RawMessage(p50(1))); ok {
			t.Errorf("%s is %v without a broker", name, got)
		}
	}
}

// Two systems share a JVM that never settles. Each is switched on before its runs, and is the baseline of the systems after it.
func TestSystemsThatShareABroker(t *testing.T) {
	setting := filepath.Join(t.TempDir(), "setting")
	set := func(ms string) []string { return []string{"sh", "-c", `printf %s "$0" > "$1"`, ms, setting} }
	o := options(t, new([]string), func(_ context.Context, program []string) (json.RawMessage, string, error) {
		if !slices.Contains(program, "jvm:1") {
			return json.RawMessage(p50(1)), "", nil
		}
		ms, err := os.ReadFile(setting)
		return fmt.Appendf(nil, `{"broker":{"cpu_seconds":1,"compiler_seconds":1},"produce":{"latency":{"p50_ns":%s000000}}}`, ms), "", err
	})
	o.Scenario, _ = scenario.Parse("model", "title model\n"+oneRun)
	o.MaxWarmUp, o.Now = time.Nanosecond, time.Now
	o.Systems = []System{
		{Side: Side{Name: "a"}, Address: "jvm:1", PID: 7, Before: set("2")},
		{Side: Side{Name: "b"}, Address: "h:1", PID: 8, NoPasses: true},
		{Side: Side{Name: "c", Baseline: true}, Address: "jvm:1", PID: 7, Before: set("8"), NoPasses: true},
		{Side: Side{Name: "d"}, Address: "h:2", PID: 9, NoPasses: true},
	}
	out, err := Compare(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, a := range linesOf(t, out)[0].Advantages {
		got = append(got, fmt.Sprintf("%s/%s %.0f %s", a.Of, a.Over, 1/a.Factor, a.Void))
	}
	if want := []string{"a/b 2 not settled on a", "a/d 2 not settled on a", "c/d 8 not settled on c"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
