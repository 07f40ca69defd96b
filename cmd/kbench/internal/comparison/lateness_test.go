package comparison

import (
	"context"
	"encoding/json"
	"testing"

	"kserver/cmd/kbench/scenario"
)

// A kbench that is late in every run voids the latencies. Only one round is repeated for it.
func TestAlwaysLate(t *testing.T) {
	var log []string
	runs := 0
	o := options(t, &log, func(context.Context, []string) (json.RawMessage, string, error) {
		runs++
		return json.RawMessage(`{"produce":{"latency":{"count":9,"p50_ns":1000000,"p99_ns":9000000}},` +
			`"warnings":["kbench was late: by 8ms"]}`), "", nil
	})
	var err error
	if o.Scenario, err = scenario.Parse("late", "title late\n"+oneRun+"show produce.p99\n"); err != nil {
		t.Fatal(err)
	}
	o.Rounds, o.MaxWarmUp = 3, 0
	out, err := Compare(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	lines := linesOf(t, out)
	if p50, p99 := lines[0].Advantages[0], lines[1].Advantages[0]; p50.Void == "" || p99.Void == "" {
		t.Errorf("p50 has %q, p99 has %q", p50, p99)
	}
	if want := len(o.Systems) * (1 + o.Rounds + maxAgain); runs != want {
		t.Errorf("%d runs, want %d", runs, want)
	}
}
