package sim

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"kserver/internal/invariants"
	"kserver/internal/testkit/sweep"
)

var (
	seeds  = flag.Uint64("sim.seeds", 0, "how many histories are simulated (default 4, or 10 in a full sweep)")
	wrong  = flag.Int("sim.faults", 20, "how many things go wrong in each")
	first  = flag.Uint64("sim.seed", 0, "the first of them")
	tiered = flag.Bool("sim.tiered", false, "all of them have tiered storage")
	only   = flag.Bool("sim.incidents", false, "all of them have incidents; otherwise every fourth seed has")
)

// TestMain trades memory for time: a history allocates much and keeps little.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	os.Exit(m.Run())
}

// variants returns how many of n seeds or variants a test runs: one, or all in a full sweep or with -sim.seeds.
func variants(n uint64) uint64 {
	if *seeds > 0 {
		return n
	}
	return sweep.Pick(1, n)
}

// seedCount returns how many random histories to run. Four include one with incidents.
func seedCount() uint64 { return cmp.Or(*seeds, sweep.Pick[uint64](4, 10)) }

// repeatCommand returns the command that repeats one history of a test, and prints its log.
func repeatCommand(test string, seed uint64) string {
	tags := ""
	if invariants.Enabled {
		tags = " -tags invariants"
	}
	return fmt.Sprintf("go test%s ./cluster/sim -run '^%s$' -v -sim.seeds 1 -sim.seed %d "+
		"-sim.faults %d -sim.tiered=%t -sim.incidents=%t", tags, test, seed, *wrong, *tiered, *only)
}

// TestSeeds simulates many histories. A failure prints the command that repeats it.
func TestSeeds(t *testing.T) {
	count := seedCount()
	sum := histories(t, count, func(seed uint64) Config {
		return Config{Seed: seed, Faults: *wrong, Tiered: *tiered, Incidents: *only || !*tiered && seed%4 == 3}
	})
	if count >= 400 && !*tiered {
		for _, f := range slices.Concat(firstFaults, secondFaults) {
			if sum.Faults[f.name] == 0 {
				t.Errorf("no history has the incident %q", f.name)
			}
		}
		if sum.Deletions == 0 || sum.Audits == 0 || sum.Unclean == 0 {
			t.Error("a check of the histories with incidents never applies")
		}
	}
	if *only {
		return
	}
	if count >= 10 && (sum.Uploads == 0 || sum.RemoteReads == 0) {
		t.Error("no history uploads records and reads them from the store")
	}
	if count >= 10 && sum.Pauses == 0 {
		t.Error("no operation pauses")
	}
	if count >= 100 {
		for _, f := range slices.Concat(faults, storeFaults) {
			if sum.Faults[f.name] == 0 {
				t.Errorf("no history has the fault %q", f.name)
			}
		}
	}
}

// histories simulates seeds on all processors, and returns the sum of their counts.
func histories(t *testing.T, count uint64, config func(seed uint64) Config) Counts {
	type result struct {
		seed uint64
		Report
	}
	reports := make(chan result)
	var next atomic.Uint64
	var all sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		all.Go(func() {
			for n := next.Add(1) - 1; n < count; n = next.Add(1) - 1 {
				cfg := config(*first + n)
				if count == 1 {
					cfg.Log = os.Stderr
				}
				r := Run(cfg)
				if r.Err != nil {
					r.Err = fmt.Errorf("%w\nto repeat it: %s", r.Err, repeatCommand(t.Name(), cfg.Seed))
				}
				reports <- result{cfg.Seed, r}
			}
		})
	}
	go func() {
		all.Wait()
		close(reports)
	}()
	sum, excused := Counts{Faults: map[string]int{}, Excuses: map[string]int{}}, map[string][]uint64{}
	for r := range reports {
		if r.Err != nil {
			t.Error(r.Err)
		}
		sum.add(&r.Counts)
		for name := range r.Excuses {
			excused[name] = append(excused[name], r.seed)
		}
	}
	t.Logf("%d seeds: %+v", count, sum)
	checkExcuses(t, int(count), excused)
	return sum
}

// checkExcuses prints how many of n histories needed each excuse, and fails if one is common. excused holds their seeds, by excuse.
func checkExcuses(t *testing.T, n int, excused map[string][]uint64) {
	var counts []string
	for _, e := range excuses {
		needed := slices.Sorted(slices.Values(excused[e.name]))
		counts = append(counts, fmt.Sprintf("%s %d (limit %d)", e.name, len(needed), e.limit(n)))
		if len(needed) > e.limit(n) {
			t.Errorf("the excuse %q is common: in %d of %d histories, %s\nthe seeds are %v; to repeat one: %s",
				e.name, len(needed), n, e.reason, needed, repeatCommand(t.Name(), needed[0]))
		}
	}
	t.Logf("COUNTS: excuses in %d histories: %s", n, strings.Join(counts, ", "))
}

// add adds the counts of another history.
func (c *Counts) add(o *Counts) {
	c.Events += o.Events
	c.Elections += o.Elections
	for name, n := range o.Faults {
		c.Faults[name] += n
	}
	for name, n := range o.Excuses {
		c.Excuses[name] += n
	}
	c.Pauses += o.Pauses
	c.Acked += o.Acked
	c.Read += o.Read
	c.Commits += o.Commits
	c.Moves += o.Moves
	c.BalancerMoves += o.BalancerMoves
	c.Transactions += o.Transactions
	c.Taken += o.Taken
	c.Uploads += o.Uploads
	c.RemoteReads += o.RemoteReads
	c.Deletions += o.Deletions
	c.Audits += o.Audits
	c.Unclean += o.Unclean
	c.Losses += o.Losses
}

// TestSameSeed: a seed always gives the same history. This requires iterating over maps in a fixed order.
func TestSameSeed(t *testing.T) {
	t.Parallel()
	for seed := range variants(11) {
		cfg := Config{Seed: seed, Faults: 10, Incidents: seed >= 8}
		first, again := Run(cfg), Run(cfg)
		if first.Trace != again.Trace {
			t.Errorf("seed %d: two runs differ: %+v, %+v", seed, first, again)
		}
	}
}
