package planner

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/internal/idset"
	"kserver/internal/testkit/sweep"
)

const gib = 1 << 30

var usual = Options{SpreadTopics: true, MaxDiskPercent: 80, TolerancePercent: 10, ToleranceBytes: 1 << 20}

// brokers returns active brokers with the ids 0, 1, ..., one for each letter, which names its rack.
func brokers(racks string) (out []Broker) {
	for id, rack := range racks {
		out = append(out, Broker{ID: int32(id), Rack: string(rack), State: Active})
	}
	return out
}

func on(replicas ...int32) Partition {
	return Partition{Topic: "t", Replicas: replicas, InSync: len(replicas)}
}

// complete carries out a move, as a reassignment would.
func (c *Cluster) complete(m Move) {
	p := &c.Partitions[m.Partition]
	for i := range c.Brokers {
		b := &c.Brokers[i]
		had, has := slices.Contains(m.From, b.ID), slices.Contains(m.To, b.ID)
		if b.Dirs != nil {
			b.Dirs[0].Used += (oneIf(has) - oneIf(had)) * p.Bytes
		}
		if had && !has && slices.Contains(p.OutOfSync, b.ID) || had && !has && b.State == Gone {
			p.InSync, p.OutOfSync = p.InSync+1, without(p.OutOfSync, b.ID)
		}
	}
	p.Replicas = m.To
}

func (c *Cluster) racksOf(replicas []int32) int {
	racks := map[string]bool{}
	for _, id := range replicas {
		racks[c.Brokers[id].Rack] = true
	}
	return len(racks)
}

// check fails the test if a move breaks one of the package's promises.
func (c *Cluster) check(t *testing.T, m Move, o Options) {
	t.Helper()
	p := c.Partitions[m.Partition]
	fail := func(why string) { t.Helper(); t.Fatalf("%+v of %+v: %s", m, p, why) }
	evacuates := m.Reason == BrokerGone || m.Reason == BrokerDraining || m.Reason == OutOfSpace
	switch {
	case !slices.Equal(m.From, p.Replicas) || slices.Equal(m.From, m.To):
		fail("does not start from the current replicas, or changes nothing")
	case len(slices.Compact(slices.Sorted(slices.Values(m.To)))) != len(m.From):
		fail("changes the number of replicas")
	case p.Moving || p.InSync == 0:
		fail("the partition is moving or offline")
	case !evacuates && (p.Pin != Free || p.InSync < len(p.Replicas) || o.EvacuateOnly):
		fail("the partition must be left alone")
	case !evacuates && c.racksOf(m.To) < c.racksOf(m.From):
		fail("loses a rack")
	case !evacuates && m.Reason != DiskFull && len(c.inLeaderRacks(p, m.From)) > 0 && len(c.inLeaderRacks(p, m.To)) == 0:
		fail("leaves the preferred racks")
	case m.Reason == SpreadTopic && !o.SpreadTopics:
		fail("copies data to spread a topic")
	case p.Held && slices.Contains([]Reason{SpreadTopic, EvenReplicas, EvenBytes}, m.Reason) && !slices.Contains(m.To, c.leaderOf(p)),
		p.Held && m.Reason == EvenLeaders:
		fail("undoes a choice by traffic")
	case (m.Reason == EvenLeaders || m.Reason == PreferRacks) && !idset.Equal(m.From, m.To):
		fail("copies data for a leader")
	}
	for _, b := range c.Brokers {
		had, has := slices.Contains(m.From, b.ID), slices.Contains(m.To, b.ID)
		switch {
		case has && !had && b.State != Active, had && !has && b.State == Closed:
			fail("uses a broker that is not active")
		case has && !had && b.Dirs != nil && b.Dirs[0].Used+p.Bytes > b.Dirs[0].Capacity/100*int64(o.MaxDiskPercent):
			fail("overfills a disk")
		case had && !has && p.Pin == Excluded && b.State != Draining:
			fail("moves an excluded partition")
		}
	}
}

// settle plans and completes up to batch moves at a time until the plan is empty. It returns the moves.
func (c *Cluster) settle(t *testing.T, o Options, batch int) (done []Move) {
	t.Helper()
	for {
		moves := Plan(*c, o).Moves
		if len(moves) == 0 {
			return done
		}
		before := c.unevenness()
		for i, m := range moves {
			c.check(t, m, o)
			c.complete(m)
			if !m.Paired {
				before = c.checkKeepsTopics(t, m, before)
			}
			if done = append(done, m); i+1 >= batch && !m.Paired {
				break
			}
		}
		if len(done) > 10*len(c.Partitions)+10 {
			t.Fatalf("the plans do not end; the last moves: %+v", done[len(done)-6:])
		}
	}
}

// spread returns the lowest and the highest replicas, leaders and bytes of the active brokers.
func (c *Cluster) spread() (low, high [3]int64) {
	figures := make([][3]int64, len(c.Brokers))
	for _, p := range c.Partitions {
		figures[p.Replicas[0]][1]++
		for _, id := range p.Replicas {
			figures[id][0]++
			figures[id][2] += p.Bytes
		}
	}
	low = [3]int64{math.MaxInt64, math.MaxInt64, math.MaxInt64}
	for id, f := range figures {
		for i := range f {
			if c.Brokers[id].State == Active {
				low[i], high[i] = min(low[i], f[i]), max(high[i], f[i])
			}
		}
	}
	return low, high
}

// filled returns a cluster whose partitions are on random brokers among the first few. Sizes differ
// between topics by orders of magnitude, and within a topic by a little.
func filled(r *rand.Rand, all []Broker, used, partitions, factor int) *Cluster {
	c := &Cluster{Brokers: all}
	for topic := 0; len(c.Partitions) < partitions; topic++ {
		size := math.Exp(r.NormFloat64()) * gib
		for range min(1+r.IntN(30), partitions-len(c.Partitions)) {
			p := Partition{Topic: fmt.Sprint(topic), Bytes: int64(size * (0.8 + 0.4*r.Float64())), InSync: factor}
			for _, id := range r.Perm(used)[:factor] {
				p.Replicas = append(p.Replicas, int32(id))
			}
			c.Partitions = append(c.Partitions, p)
		}
	}
	return c
}

func requireEven(t *testing.T, c *Cluster) {
	t.Helper()
	low, high := c.spread()
	if high[0]-low[0] > 1 || high[1]-low[1] > 1 || high[2]-low[2] > high[2]/10 {
		t.Fatalf("replicas, leaders and bytes range from %v to %v", low, high)
	}
}

func TestNewBrokersAreFilled(t *testing.T) {
	for seed := range uint64(40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 1))
			c := filled(r, brokers("aaaaa"), 3, 60+r.IntN(200), 3)
			moves := c.settle(t, usual, 1+r.IntN(20))
			requireEven(t, c)
			copied := len(slices.DeleteFunc(moves, func(m Move) bool { return m.Reason == EvenLeaders }))
			if needed := 3 * len(c.Partitions) * 2 / 5; copied > needed*5/4 {
				t.Fatalf("%d replicas were copied, where %d fill the new brokers", copied, needed)
			}
		})
	}
}

func (c *Cluster) bytesOn(id int32) (bytes int64) {
	for _, p := range c.Partitions {
		bytes += oneIf(slices.Contains(p.Replicas, id)) * p.Bytes
	}
	return bytes
}

// awkward returns a cluster with every kind of broker and partition.
func awkward(r *rand.Rand) *Cluster {
	racks := make([]byte, 1+r.IntN(9))
	for i, kinds := 0, 1+r.IntN(4); i < len(racks); i++ {
		racks[i] = byte('a' + r.IntN(kinds))
	}
	used := 1 + r.IntN(len(racks))
	c := filled(r, brokers(string(racks)), used, r.IntN(120), 1+r.IntN(min(used, 4)))
	for i := range c.Brokers {
		b := &c.Brokers[i]
		if r.IntN(4) == 0 {
			b.State = State(r.IntN(4))
		}
		if r.IntN(3) == 0 {
			used := c.bytesOn(b.ID)
			b.Dirs = []Dir{{Used: used, Capacity: used + max(1, r.Int64N(70*gib)-10*gib)}}
		}
	}
	for i := range c.Partitions {
		p := &c.Partitions[i]
		p.Replicas = p.Replicas[:max(1, len(p.Replicas)-r.IntN(8)/7)]
		p.InSync = len(p.Replicas)
		for _, id := range p.Replicas {
			if c.Brokers[id].State == Gone {
				p.InSync, p.OutOfSync, p.MinISR = p.InSync-1, append(p.OutOfSync, id), 2
			}
		}
		switch r.IntN(20) {
		case 0:
			p.InSync = max(0, p.InSync-1)
		case 1:
			p.Pin = Pin(r.IntN(3))
		case 2:
			p.Bytes = 0
		}
	}
	for i := range c.Partitions {
		p := &c.Partitions[i]
		if i > 0 && p.Topic == c.Partitions[i-1].Topic {
			p.LeaderRacks, p.Held = c.Partitions[i-1].LeaderRacks, c.Partitions[i-1].Held
			continue
		}
		p.LeaderRacks, p.Held = []string{"b", "a", "unknown"}[:max(0, r.IntN(8)-4)], r.IntN(8) == 0
	}
	return c
}

func TestPlansEndAndKeepTheirPromises(t *testing.T) {
	seeds := sweep.Pick[uint64](300, 1500)
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 2))
			c, o := awkward(r), usual
			o.EvacuateOnly, o.SpreadTopics = r.IntN(10) == 0, r.IntN(4) > 0
			if first := Plan(*c, o); !reflect.DeepEqual(first, Plan(*c, o)) {
				t.Fatal("the same cluster gave two plans")
			}
			c.settle(t, o, 1+r.IntN(30))
			result := Plan(*c, o)
			if len(result.Later) > 0 {
				t.Fatalf("nothing can start, yet moves are forecast: %+v", result.Later)
			}
			if !o.EvacuateOnly {
				c.requireTopicsSpread(t, o)
			}
			for i, p := range c.Partitions {
				for _, id := range p.Replicas {
					explained := slices.ContainsFunc(result.Stuck, func(s Stuck) bool { return s.Partition == i && s.Broker == id })
					if state := c.Brokers[id].State; (state == Gone || state == Draining) && !explained {
						t.Fatalf("%+v stays on broker %d without a reason", p, id)
					}
				}
			}
		})
	}
}

func TestTheForecastIsWhatFollows(t *testing.T) {
	for seed := range uint64(200) {
		c := awkward(rand.New(rand.NewPCG(seed, 3)))
		result := Plan(*c, usual)
		if done := c.settle(t, usual, math.MaxInt); len(done) != len(result.Moves)+len(result.Later) {
			t.Fatalf("seed %d: %d and %d moves were planned, %d were needed", seed, len(result.Moves), len(result.Later), len(done))
		}
	}
}

func TestSmallChangesOfSizeMoveLittle(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 4))
	c := filled(r, brokers("abcabc"), 6, 300, 3)
	c.settle(t, usual, 10)
	sizes, moved := slices.Clone(c.Partitions), 0
	for range 200 {
		for i := range c.Partitions {
			c.Partitions[i].Bytes = int64(float64(sizes[i].Bytes) * (0.9 + 0.2*r.Float64()))
		}
		moved += len(c.settle(t, usual, 10))
	}
	if moved > 12 {
		t.Fatalf("sizes that vary by a tenth caused %d moves", moved)
	}
}

func TestCases(t *testing.T) {
	with := func(list []Broker, id int, change func(*Broker)) []Broker { change(&list[id]); return list }
	state := func(s State) func(*Broker) { return func(b *Broker) { b.State = s } }
	full := func(b *Broker) { b.Dirs = []Dir{{Capacity: 100 * gib, Used: 90 * gib}} }
	disks := func(used ...int64) func(*Broker) {
		return func(b *Broker) {
			for _, n := range used {
				b.Dirs = append(b.Dirs, Dir{Capacity: 100 * gib, Used: n * gib})
			}
		}
	}
	large := func(p *Partition) { p.Bytes = 40 * gib }
	lagging := func(ids ...int32) func(*Partition) {
		return func(p *Partition) { p.Bytes, p.OutOfSync, p.InSync, p.MinISR = 40*gib, ids, p.InSync-len(ids), 2 }
	}
	lost := func(p *Partition) { lagging(0)(p); p.Lost, p.Dirs = []int32{0}, []int{UnknownDir, 0} }
	part := func(p Partition, change func(*Partition)) Partition { change(&p); return p }
	sized := func(bytes int64, id int32) Partition {
		return Partition{Replicas: []int32{id}, InSync: 1, Bytes: bytes}
	}
	degraded := func(p *Partition) { p.InSync-- }
	for name, test := range map[string]struct {
		brokers    []Broker
		partitions []Partition
		want       string
	}{
		"no brokers": {},
		"balanced":   {brokers("abc"), []Partition{on(0, 1, 2), on(1, 2, 0), on(2, 0, 1)}, ""},
		"a gone broker is replaced in its rack": {
			with(brokers("abcac"), 2, state(Gone)), []Partition{part(on(0, 1, 2), degraded)}, "0:[0 1 4] a broker is gone;"},
		"replication matters more than racks": {
			with(brokers("abca"), 2, state(Gone)), []Partition{part(on(0, 1, 2), degraded)}, "0:[0 1 3] a broker is gone;"},
		"the weakest partition is first": {
			with(brokers("aaaa"), 2, state(Gone)), []Partition{part(on(0, 1, 2), degraded), part(on(1, 2), degraded)},
			"1:[1 3] a broker is gone;0:[0 1 3] a broker is gone;"},
		"too few brokers": {with(brokers("aaa"), 2, state(Draining)), []Partition{on(0, 1, 2)}, "0 stuck: " + string(NoBroker)},
		"a full target": {
			with(with(brokers("aa"), 0, state(Draining)), 1, full), []Partition{on(0)}, "0 stuck: " + string(NoSpace)},
		"offline": {with(brokers("aa"), 0, state(Gone)), []Partition{part(on(0), degraded)}, "0 stuck: " + string(NoLeader)},
		"excluded and gone": {
			with(brokers("aaa"), 0, state(Gone)), []Partition{{Replicas: []int32{0, 1}, InSync: 1, Pin: Excluded}},
			"0 stuck: " + string(IsExcluded)},
		"excluded and draining": {
			with(brokers("aaa"), 0, state(Draining)), []Partition{{Replicas: []int32{0, 1}, InSync: 2, Pin: Excluded}},
			"0:[2 1] a broker is draining;"},
		"two replicas in one rack": {brokers("aabc"), []Partition{on(0, 1, 2)}, "0:[0 3 2] spread over racks;"},
		"the only active broker is in another rack": {
			with(with(brokers("aab"), 0, state(Closed)), 1, state(Closed)), []Partition{on(0, 1)}, "0 stuck: " + string(IsClosed)},
		"a pinned partition in one rack": {
			brokers("aab"), []Partition{{Replicas: []int32{0, 1}, InSync: 2, Pin: Pinned}}, "0 stuck: " + string(IsPinned)},
		"the first broker with a rack": {
			[]Broker{{0, "", Active, nil}, {1, "", Active, nil}, {2, "a", Active, nil}}, []Partition{on(0, 1)}, ""},
		"a broker without a rack": {
			append(brokers("aab"), Broker{3, "", Active, nil}), []Partition{on(0, 1)}, "0 stuck: " + string(NoRack)},
		"no single directory has room": {
			with(with(brokers("aa"), 0, state(Draining)), 1, disks(50, 50)), []Partition{part(on(0), large)}, "0 stuck: " + string(NoSpace)},
		"a full directory beside an empty one": {
			with(brokers("aa"), 0, disks(90, 0)), []Partition{part(on(0), large)}, "0:[1] a disk is too full;"},
		"space that is about to be free": {
			with(brokers("aa"), 0, func(b *Broker) { disks(100)(b); b.Dirs[0].Leaving = 20 * gib }), []Partition{part(on(0), large)}, ""},
		"a lost disk": {
			with(brokers("aaa"), 0, disks(0)), []Partition{part(on(0, 1), lost)}, "0:[2 1] a disk has failed;"},
		"a lost disk, and no other broker": {
			with(brokers("aa"), 0, disks(0)), []Partition{part(on(0, 1), lost)}, "0:[0 1] a disk has failed;"},
		"a lost disk, and no other rack": {
			with(brokers("abb"), 0, disks(0)), []Partition{part(on(0, 1), lost)}, "0:[0 1] a disk has failed;"},
		"a lost disk, and no room": {
			with(brokers("aa"), 0, disks(50)), []Partition{part(on(0, 1), lost)}, "0 stuck: " + string(NoSpace)},
		"a lagging replica leaves a full disk": {
			with(brokers("aaaa"), 2, disks(100)), []Partition{part(on(0, 1, 2), lagging(1, 2))}, "0:[0 1 3] a disk is full;"},
		"a move that could not complete": {with(brokers("aaaa"), 0, disks(100)), []Partition{part(on(0, 1, 2), lagging(1, 2))}, ""},
		"a small rack keeps its share":   {brokers("aab"), []Partition{on(0, 2), on(1, 2), on(2, 0), on(2, 1)}, ""},
		"a full disk": {
			with(brokers("aa"), 0, full), []Partition{{Replicas: []int32{0}, InSync: 1, Bytes: 20 * gib}}, "0:[1] a disk is too full;"},
		"a disk that others have filled": {with(brokers("aa"), 0, full), []Partition{{Replicas: []int32{0}, InSync: 1, Bytes: 100}}, ""},
		"a move in progress counts as done, and delays the leaders": {
			brokers("aa"), []Partition{on(0, 1), part(on(0, 1), func(p *Partition) { p.Moving = true })}, ""},
		"tiny partitions do not make up for a huge one": {
			brokers("aa"), []Partition{sized(gib, 0), sized(gib/50, 0), sized(0, 1), sized(0, 1)}, ""},
		"a large and a small partition change places": {
			brokers("aa"), []Partition{sized(gib, 0), sized(gib, 0), sized(0, 1), sized(0, 1)}, "0:[1] even out bytes;2:[0] even out bytes;"},
		"leaders pass along a chain": {
			brokers("aaa"),
			[]Partition{on(0, 1), {Replicas: []int32{0, 2}, InSync: 2, Pin: Pinned}, on(1, 2)},
			"0:[1 0] even out leaders;2:[2 1] even out leaders;"},
	} {
		result, got := Plan(Cluster{test.brokers, test.partitions}, usual), ""
		for _, m := range result.Moves {
			got += fmt.Sprint(m.Partition, ":", m.To, " ", m.Reason, ";")
		}
		for _, s := range result.Stuck {
			got += fmt.Sprint(s.Partition, " stuck: ", s.Obstacle)
		}
		if got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

// heavyOn makes the partitions that have a replica on one broker three times as large.
func heavyOn(id int32, c *Cluster) *Cluster {
	for i := range c.Partitions {
		p := &c.Partitions[i]
		p.Bytes = (p.Bytes + int64(i)) * (1 + 2*oneIf(slices.Contains(p.Replicas, id)))
	}
	return c
}

// large returns clusters whose partitions have three replicas. Most have 100 brokers.
func large(partitions int) map[string]func() *Cluster {
	racks := func(pattern string) []Broker { return brokers(string(slices.Repeat([]byte(pattern), 100)[:100])) }
	fill := func(all []Broker, used int) *Cluster {
		return filled(rand.New(rand.NewPCG(1, 5)), all, used, partitions, 3)
	}
	return map[string]func() *Cluster{
		"doubled":                func() *Cluster { return fill(racks("a"), 50) },
		"racks are ignored":      func() *Cluster { return fill(racks("abcd"), 100) },
		"unequal racks, doubled": func() *Cluster { return striped(racks("aabbbcaabc"), 50, partitions, 30) },
		"one topic, doubled":     func() *Cluster { return striped(racks("aabbbcaabc"), 50, partitions, partitions) },
		"tiny topics, doubled":   func() *Cluster { return striped(racks("abc"), 48, partitions, 2) },
		"unequal racks, two replicas": func() *Cluster {
			return filled(rand.New(rand.NewPCG(1, 5)), brokers("aaabbc"), 6, partitions, 2)
		},
		"tiny topics of unequal size": func() *Cluster { return heavyOn(0, striped(brokers("abcabc"), 6, partitions, 1)) },
		"one topic of unequal size":   func() *Cluster { return heavyOn(0, striped(brokers("abcabc"), 6, partitions, partitions)) },
		"ten are draining": func() *Cluster {
			c := fill(racks("a"), 100)
			for id := range 10 {
				c.Brokers[id].State = Draining
			}
			return c
		},
		"skewed sizes and leaders": func() *Cluster {
			c := fill(racks("a"), 100)
			for i := range c.Partitions {
				p := &c.Partitions[i]
				slices.Sort(p.Replicas)
				p.Bytes *= 1 + 9*oneIf(p.Replicas[0] < 10)
			}
			return c
		},
	}
}

func TestLargeClusters(t *testing.T) {
	for name, build := range large(sweep.Pick(10_000, 100_000)) {
		t.Run(name, func(t *testing.T) {
			c, start := build(), time.Now()
			result := Plan(*c, usual)
			t.Logf("%d moves now and %d later, in %v", len(result.Moves), len(result.Later), time.Since(start))
			for _, m := range slices.Concat(result.Moves, result.Later) {
				c.Partitions[m.Partition].Replicas = m.To
			}
			if !strings.Contains(name, ", ") { // their racks differ in size
				requireEven(t, c)
			}
			start = time.Now()
			if again := Plan(*c, usual); len(again.Moves)+len(again.Later)+len(again.Stuck) > 0 {
				t.Fatalf("the balanced cluster has a plan of %d moves", len(again.Moves))
			}
			t.Logf("balanced, in %v", time.Since(start))
		})
	}
}

func BenchmarkPlan(b *testing.B) {
	for _, name := range slices.Sorted(maps.Keys(large(0))) {
		for _, partitions := range []int{10_000, 100_000} {
			b.Run(fmt.Sprint(name, "/", partitions), func(b *testing.B) {
				c := large(partitions)[name]()
				for b.Loop() {
					Plan(*c, usual)
				}
			})
		}
	}
}

// TestRetentionAndASmallDisk: a broker must not be filled after retention has run, and emptied before it runs again.
func TestRetentionAndASmallDisk(t *testing.T) {
	c := &Cluster{Brokers: brokers("aa")}
	c.Brokers[1].Dirs = []Dir{{Capacity: 10 * gib}}
	for range 20 {
		c.Partitions = append(c.Partitions, on(0))
	}
	for cycle, size := range []int64{2 * gib, gib, 2 * gib, gib} {
		for i := range c.Partitions {
			p := &c.Partitions[i]
			p.Bytes, p.Peak = size, 2*gib
		}
		c.Brokers[1].Dirs[0].Used = c.bytesOn(1)
		if moves := c.settle(t, usual, 10); (len(moves) > 0) != (cycle == 0) {
			t.Errorf("cycle %d: %d moves", cycle, len(moves))
		}
	}
}
