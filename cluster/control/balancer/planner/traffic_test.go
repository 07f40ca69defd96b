package planner

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// ledByFirst returns a measurement in which each partition's first replica leads.
func ledByFirst(c *Cluster, rates ...int64) (measured Traffic) {
	for i, p := range c.Partitions {
		measured.Partitions = append(measured.Partitions, Flow{p.Replicas[0], rates[i]})
	}
	return measured
}

func TestTrafficCases(t *testing.T) {
	first, second, third := on(0, 1, 2), on(1, 2, 0), on(2, 0, 1)
	pinned, zoned := first, first
	pinned.Pin, zoned.LeaderRacks = Pinned, []string{"a", "c"}
	for name, test := range map[string]struct {
		partitions []Partition
		rates      []int64
		want       string
	}{
		"idle":         {[]Partition{first}, []int64{0}, "map[0:0 1:0 2:0]"},
		"a hot broker": {[]Partition{first, first, first}, []int64{100, 100, 100}, "0:[1 0 2] 1:[2 0 1] map[0:100 1:100 2:100]"},
		"the largest moves, not the many small ones": {
			[]Partition{first, first, first, first, third}, []int64{30, 30, 90, 30, 90}, "2:[1 0 2] map[0:90 1:90 2:90]"},
		"a small gain": {[]Partition{first, first, second, third}, []int64{100, 9, 90, 90}, "map[0:109 1:90 2:90]"},
		"the last moves gain little": {
			[]Partition{first, first, first, third}, []int64{100, 100, 5, 95}, "0:[1 0 2] map[0:105 1:100 2:95]"},
		"one partition is the cause": {[]Partition{first, first, second}, []int64{1000, 10, 10}, "map[0:1010 1:10 2:0] because of 0"},
		"two hot brokers": {
			[]Partition{first, first, first, second, second, second}, slices.Repeat([]int64{100}, 6),
			"0:[2 0 1] 3:[2 1 0] map[0:200 1:200 2:200]"},
		"a chain": {[]Partition{on(0, 1), on(0, 1), on(1, 2)}, []int64{100, 100, 100}, "0:[1 0] 2:[2 1] map[0:100 1:100 2:100]"},
		"an exchange": {
			[]Partition{on(0, 1), on(0, 1), on(1, 0), on(1, 0)}, []int64{100, 100, 60, 60}, "0:[1 0] 2:[0 1] map[0:160 1:160 2:0]"},
		"pins":            {[]Partition{pinned, pinned}, []int64{100, 100}, "map[0:200 1:0 2:0]"},
		"preferred racks": {[]Partition{zoned, zoned}, []int64{100, 100}, "0:[2 0 1] map[0:100 1:0 2:100] because of 1"},
	} {
		c := Cluster{brokers("abc"), test.partitions}
		result, got := EvenTraffic(c, ledByFirst(&c, test.rates...)), ""
		for _, m := range result.Moves {
			got += fmt.Sprint(m.Partition, ":", m.To, " ")
		}
		if got += fmt.Sprint(result.After); result.Cause >= 0 {
			got += fmt.Sprint(" because of ", result.Cause)
		}
		if got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestTrafficPlansKeepTheirPromises(t *testing.T) {
	peak := func(rates map[int32]int64) int64 { return slices.Max(append(slices.Collect(maps.Values(rates)), 0)) }
	planned := 0
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 7))
		c := awkward(r)
		measured := Traffic{Fixed: map[int32]int64{0: r.Int64N(1000)}}
		for _, p := range c.Partitions {
			measured.Partitions = append(measured.Partitions, Flow{p.Replicas[r.IntN(len(p.Replicas))], int64(1000 * r.ExpFloat64() * r.Float64())})
		}
		result := EvenTraffic(*c, measured)
		for _, m := range result.Moves {
			p, flow := &c.Partitions[m.Partition], &measured.Partitions[m.Partition]
			was := *p
			if p.Replicas = m.To; !c.free(was) || c.Brokers[m.To[0]].State != Active || c.leaderOf(*p) != m.To[0] || flow.Leader == m.To[0] {
				t.Fatalf("seed %d: %+v of %+v, which broker %d leads", seed, m, was, flow.Leader)
			}
			flow.Leader = m.To[0]
		}
		after := EvenTraffic(*c, measured).Before
		if !maps.Equal(after, result.After) || (len(result.Moves) > 0 && peak(after)*10 > peak(result.Before)*9) {
			t.Fatalf("seed %d: %d moves change %v to %v, and have promised %v", seed, len(result.Moves), result.Before, after, result.After)
		}
		planned += min(1, len(result.Moves))
	}
	if planned < 50 {
		t.Errorf("only %d clusters had a plan", planned)
	}
}

func BenchmarkEvenTraffic(b *testing.B) {
	c := Cluster{brokers("abc"), slices.Repeat([]Partition{on(0, 1, 2)}, 1000)}
	measured := ledByFirst(&c, slices.Repeat([]int64{1000}, 1000)...)
	for b.Loop() {
		EvenTraffic(c, measured)
	}
}
