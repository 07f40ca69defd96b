package replica

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

var testID = [16]byte{1}

// hosted returns a manager that acknowledges writes, with one topic, t, of the given number of partitions.
func hosted(t testing.TB, partitions int) (*Manager, []*Partition) {
	t.Helper()
	logs, err := engine.OpenLogManager(engine.Config{
		Dirs: []string{t.TempDir()}, ClusterID: "AAAAAAAAAAAAAAAAAAAAAA", DiskReserveBytes: -1,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := logs.Close(); err != nil {
			t.Error(err)
		}
	})
	m := NewManager(Config{NodeID: 1, Logs: logs, Logger: slog.New(slog.DiscardHandler)})
	cfg := engine.DefaultLogConfig()
	cfg.FlushMessages = 1 << 40
	if err := m.Apply(topicOf("t", testID, partitions), Settings{Log: cfg, MinISR: 1}, false); err != nil {
		t.Fatal(err)
	}
	topic, _ := m.Topic("t")
	return m, topic.Partitions
}

// topicOf returns a topic whose only replicas are on broker 1.
func topicOf(name string, id [16]byte, partitions int) *metadata.Topic {
	one := &metadata.Partition{Leader: 1, LeaderEpoch: 1, Replicas: []int32{1}, ISR: []int32{1}}
	return &metadata.Topic{Name: name, ID: id, Partitions: slices.Repeat([]*metadata.Partition{one}, partitions)}
}

// elect starts a leader epoch, with broker 1 as the leader or with no leader.
func elect(m *Manager, p *Partition, leader int32) {
	next := *p.state.partition
	next.Leader, next.LeaderEpoch = leader, next.LeaderEpoch+1
	m.assign(p, &next, &Settings{MinISR: 1}, nil)
}

// write appends a record of the given size.
func write(t testing.TB, p *Partition, bytes int) {
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{PartitionLeaderEpoch: -1})
	b.Append(1_700_000_000_000, nil, make([]byte, bytes))
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := p.Append(batch, AnyEpoch, true, engine.AppendOptions{}); err != nil {
		t.Fatal(err)
	}
}

// readIn reads partitions as a fetch does, in order within a limit, and releases what it finds.
func readIn(reqs []FetchPartition, parts []*Partition, maxBytes int) []FetchResult {
	left, bytes := maxBytes, 0
	out := make([]FetchResult, len(reqs))
	for i := range reqs {
		out[i], _ = parts[reqs[i].Partition].Read(&reqs[i].FetchRequest, left, bytes == 0, false)
		if rg := out[i].Range; rg != nil {
			bytes += rg.Len()
			left = max(left-rg.Len(), 0)
			rg.Release()
		}
	}
	return out
}

func partsOf(reqs []FetchPartition, parts []*Partition) []*Partition {
	out := make([]*Partition, len(reqs))
	for i := range reqs {
		out[i] = parts[reqs[i].Partition]
	}
	return out
}

// modelSession is a reference session that reads all its partitions on every fetch.
type modelSession struct{ list []*modelPartition }

type modelPartition struct {
	FetchPartition
	hw, start int64
}

func (m *modelSession) find(p int32) *modelPartition {
	for _, e := range m.list {
		if e.Partition == p {
			return e
		}
	}
	return nil
}

func (m *modelSession) put(p FetchPartition) {
	if e := m.find(p.Partition); e != nil {
		e.FetchRequest = p.FetchRequest
		return
	}
	m.list = append(m.list, &modelPartition{p, -1, -1})
}

// fetch returns the response, one line per partition, and the partitions that returned records.
func (m *modelSession) fetch(parts []*Partition, maxBytes int, full bool) (lines []string, gave []int32) {
	reqs := make([]FetchPartition, len(m.list))
	for i, e := range m.list {
		reqs[i] = e.FetchPartition
	}
	var stay, back []*modelPartition
	for i, r := range readIn(reqs, parts, maxBytes) {
		e := m.list[i]
		if r.Err != nil || r.Range != nil || r.HighWatermark != e.hw || r.LogStartOffset != e.start || full {
			lines = append(lines, line(e.Partition, &r))
		}
		e.hw, e.start = r.HighWatermark, r.LogStartOffset
		if r.Range == nil {
			stay = append(stay, e)
			continue
		}
		back = append(back, e)
		gave = append(gave, e.Partition)
	}
	m.list = append(stay, back...)
	return lines, gave
}

func line(p int32, r *FetchResult) string {
	code := protocol.None
	if r.Err != nil {
		code = r.Err.Code
	}
	return fmt.Sprintf("%d: %v, records %v, from %d to %d", p, code, r.Range != nil, r.LogStartOffset, r.HighWatermark)
}

// Whatever happens to the partitions, a session that reads only the changed ones responds like a
// session that reads them all.
func TestSessionAnswersAsIfAllWereRead(t *testing.T) {
	for seed := range uint64(8) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { compareWithModel(t, rand.New(rand.NewPCG(seed, 7))) })
	}
}

func compareWithModel(t *testing.T, random *rand.Rand) {
	const partitions = 12
	m, parts := hosted(t, partitions)
	c, x := NewSessionCache(10, time.Now), new(FetchContext)
	var model modelSession
	var changed []FetchPartition
	var forgotten []SessionKey
	ask := func(p int32, offset int64) {
		changed = append(changed, FetchPartition{
			SessionKey:   SessionKey{Topic: "t", Partition: p},
			FetchRequest: FetchRequest{Offset: offset, MaxBytes: 1 << 20, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1},
		})
	}
	for p := range int32(partitions) {
		ask(p, 0)
	}
	session, epoch, quiet := int32(0), int32(InitialEpoch), 0
	for step := range 600 {
		for range random.IntN(3) {
			p := parts[random.IntN(partitions)]
			switch random.IntN(12) {
			case 0:
				if hw := p.HighWatermark(); hw > 0 {
					if _, err := p.deleteBelow(random.Int64N(hw + 1)); err != nil && p.Leadership().IsLeader {
						t.Fatal(err)
					}
				}
			case 1:
				elect(m, p, []int32{metadata.NoLeader, 1, 1}[random.IntN(3)])
			case 2, 3:
				q := int32(random.IntN(partitions))
				ask(q, random.Int64N(parts[q].HighWatermark()+1))
			case 4:
				q := int32(random.IntN(partitions))
				changed = slices.DeleteFunc(changed, func(p FetchPartition) bool { return p.Partition == q })
				if epoch != InitialEpoch && len(model.list) > 2 {
					forgotten = append(forgotten, SessionKey{Topic: "t", Partition: q})
				}
			default:
				if p.Leadership().IsLeader {
					write(t, p, 1+random.IntN(500))
				}
			}
		}
		for _, p := range changed {
			model.put(p)
		}
		for _, k := range forgotten {
			model.list = slices.DeleteFunc(model.list, func(e *modelPartition) bool { return e.Partition == k.Partition })
		}
		if err := c.Begin(&FetchHead{SessionID: session, SessionEpoch: epoch, Partitions: changed, Forgotten: forgotten}, x); err != nil {
			t.Fatal(err)
		}
		quiet += x.Quiet()
		maxBytes := 1 + random.IntN(1000)
		want, gave := model.fetch(parts, maxBytes, epoch == InitialEpoch)
		results := readIn(x.Partitions, parts, maxBytes)
		told, err := x.Finish(results, partsOf(x.Partitions, parts))
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, i := range told {
			got = append(got, line(x.Partitions[i].Partition, &results[i]))
		}
		if !slices.Equal(got, want) {
			t.Fatalf("step %d:\n%q, want\n%q", step, got, want)
		}
		changed, forgotten = changed[:0], forgotten[:0]
		for _, p := range gave {
			if random.IntN(4) > 0 { // otherwise it fetches the same offset again
				ask(p, parts[p].HighWatermark())
			}
		}
		session, epoch = x.SessionID(), epoch+1
	}
	if quiet < 1000 {
		t.Errorf("only %d reads were spared", quiet)
	}
	c.Close(session)
	for i, p := range parts {
		if n := p.Watching(); n != 0 {
			t.Errorf("partition %d is watched by %d after the end", i, n)
		}
	}
}

// waitingFetch is a Waiter.
type waitingFetch struct {
	mu    sync.Mutex
	bytes int64
	min   int64
	over  bool
	done  chan struct{}
}

func newWaitingFetch(min int64) *waitingFetch {
	return &waitingFetch{min: min, done: make(chan struct{})}
}

// Counted implements Waiter.
func (w *waitingFetch) Counted(more int64, over bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.bytes += more
	if !w.over && (over || w.bytes >= w.min) {
		w.over = true
		close(w.done)
	}
	return w.over
}

// quieted creates a session of all partitions, none of which has new data, and returns the context of
// its next fetch.
func quieted(t *testing.T, c *SessionCache, parts []*Partition) (x *FetchContext) {
	t.Helper()
	x = new(FetchContext)
	h := FetchHead{SessionEpoch: InitialEpoch}
	for p := range parts {
		h.Partitions = append(h.Partitions, part("t", int32(p), parts[p].HighWatermark()))
		h.Partitions[p].CurrentLeaderEpoch, h.Partitions[p].LastFetchedEpoch = -1, -1
		if _, ok := parts[p].Read(&h.Partitions[p].FetchRequest, 1, true, false); !ok {
			t.Fatal("not read")
		}
	}
	for range 2 { // the first response reports their end offsets
		if err := c.Begin(&h, x); err != nil {
			t.Fatal(err)
		}
		if _, err := x.Finish(readIn(x.Partitions, parts, 1000), partsOf(x.Partitions, parts)); err != nil {
			t.Fatal(err)
		}
		h = FetchHead{SessionID: x.SessionID(), SessionEpoch: h.SessionEpoch + 1}
	}
	if err := c.Begin(&h, x); err != nil {
		t.Fatal(err)
	}
	if len(x.Partitions) != 0 || x.Quiet() != len(parts) {
		t.Fatalf("%d partitions are to be read, %d are quiet", len(x.Partitions), x.Quiet())
	}
	return x
}

// A partition that was appended to after it was read is not treated as unchanged.
func TestSessionAppendAfterTheRead(t *testing.T) {
	_, parts := hosted(t, 2)
	c := NewSessionCache(10, time.Now)
	x := quieted(t, c, parts)
	h := FetchHead{SessionID: x.SessionID(), SessionEpoch: x.epoch, Partitions: []FetchPartition{part("t", 1, 0)}}
	h.Partitions[0].CurrentLeaderEpoch, h.Partitions[0].LastFetchedEpoch = -1, -1
	for _, late := range []bool{true, false} {
		if err := c.Begin(&h, x); err != nil || len(x.Partitions) != 1 {
			t.Fatalf("%d partitions to be read, %v", len(x.Partitions), err)
		}
		results := readIn(x.Partitions, parts, 1000)
		if late {
			write(t, parts[1], 1)
		}
		if _, err := x.Finish(results, partsOf(x.Partitions, parts)); err != nil {
			t.Fatal(err)
		}
		h = FetchHead{SessionID: x.SessionID(), SessionEpoch: h.SessionEpoch + 1}
	}
}

// The readable bytes of several partitions add up to complete a delayed fetch.
func TestSessionCountsForTheWaitingFetch(t *testing.T) {
	_, parts := hosted(t, 3)
	x := quieted(t, NewSessionCache(10, time.Now), parts)
	w := newWaitingFetch(1 << 20)
	x.Wait(w, nil)
	write(t, parts[0], 10)
	if w.bytes < 10 {
		t.Fatalf("%d bytes after the first append", w.bytes)
	}
	w.min = 3*w.bytes + 1
	write(t, parts[1], 10)
	if w.over {
		t.Fatal("over too soon")
	}
	write(t, parts[0], 10)
	write(t, parts[2], 10)
	if !w.over {
		t.Fatalf("not over with %d bytes", w.bytes)
	}
	if err := x.Refresh(); err != nil || len(x.Partitions) != 3 {
		t.Fatalf("%d partitions, %v", len(x.Partitions), err)
	}
}

// A delayed fetch completes on a partition error, on another request of the session, and when the session closes.
func TestSessionWaitEnds(t *testing.T) {
	m, parts := hosted(t, 2)
	for name, end := range map[string]func(c *SessionCache, x *FetchContext){
		"not the leader": func(*SessionCache, *FetchContext) { elect(m, parts[1], metadata.NoLeader) },
		"closed":         func(c *SessionCache, x *FetchContext) { c.Close(x.SessionID()) },
		"overtaken": func(c *SessionCache, x *FetchContext) {
			if err := c.Begin(&FetchHead{SessionID: x.SessionID(), SessionEpoch: x.epoch}, new(FetchContext)); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			elect(m, parts[1], 1)
			c := NewSessionCache(10, time.Now)
			x := quieted(t, c, parts)
			w := newWaitingFetch(1)
			x.Wait(w, nil)
			if w.over {
				t.Fatal("over at once")
			}
			if end(c, x); !w.over {
				t.Error("the fetch waits on")
			}
		})
	}
}

// Concurrent appends always wake a delayed fetch.
func TestSessionMissesNothing(t *testing.T) {
	const partitions, writers, each = 40, 4, 300
	_, parts := hosted(t, partitions)
	c := NewSessionCache(10, time.Now)
	x := quieted(t, c, parts)
	var wg sync.WaitGroup
	for g := range writers {
		wg.Go(func() {
			random := rand.New(rand.NewPCG(uint64(g), 1))
			for range each {
				write(t, parts[random.IntN(partitions)], 1)
			}
		})
	}
	defer wg.Wait()
	h := FetchHead{SessionID: x.SessionID(), SessionEpoch: x.epoch}
	for seen := int64(0); seen < writers*each; {
		h.Partitions = h.Partitions[:0]
		results := readIn(x.Partitions, parts, 1<<20)
		if !slices.ContainsFunc(results, func(r FetchResult) bool { return r.Range != nil }) {
			w := newWaitingFetch(1)
			x.Wait(w, partsOf(x.Partitions, parts))
			select {
			case <-w.done:
			case <-time.After(20 * time.Second):
				t.Fatalf("nobody woke the fetch after %d of %d records", seen, writers*each)
			}
			x.Unwait(w)
			if err := x.Refresh(); err != nil {
				t.Fatal(err)
			}
			results = readIn(x.Partitions, parts, 1<<20)
		}
		for i := range results {
			if results[i].Range != nil {
				next := x.Partitions[i]
				seen += results[i].HighWatermark - next.Offset
				next.Offset = results[i].HighWatermark
				h.Partitions = append(h.Partitions, next)
			}
		}
		if _, err := x.Finish(results, partsOf(x.Partitions, parts)); err != nil {
			t.Fatal(err)
		}
		if err := c.Begin(&h, x); err != nil {
			t.Fatal(err)
		}
		h.SessionEpoch++
	}
}

// BenchmarkSession measures an incremental fetch without sockets, with no new data and with one new
// record in one partition. On a 2-CPU AMD Zen 5 VM, in ns for 1, 100 and 1,000 partitions: no new data
// 120, 110, 120; one record 840, 690, 1,200. Reading all partitions on every fetch takes 140, 3,900,
// 40,500 and 400, 4,400, 48,000. No case allocates.
func BenchmarkSession(b *testing.B) {
	for _, subscribed := range []int{1, 100, 1000} {
		_, parts := hosted(b, subscribed)
		c, x := NewSessionCache(10, time.Now), new(FetchContext)
		h := FetchHead{SessionEpoch: InitialEpoch}
		for p := range parts {
			h.Partitions = append(h.Partitions, FetchPartition{
				SessionKey:   SessionKey{Topic: "t", Partition: int32(p)},
				FetchRequest: FetchRequest{MaxBytes: 1 << 20, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1},
			})
		}
		results, read := make([]FetchResult, 0, subscribed), make([]*Partition, 0, subscribed)
		fetch := func() {
			if err := c.Begin(&h, x); err != nil {
				b.Fatal(err)
			}
			h.Partitions, results, read = h.Partitions[:0], results[:0], read[:0]
			for i := range x.Partitions {
				p := &x.Partitions[i]
				on := parts[p.Partition]
				r, _ := on.Read(&p.FetchRequest, 1<<20, true, false)
				if r.Range != nil {
					r.Range.Release()
					next := *p
					next.Offset = r.HighWatermark
					h.Partitions = append(h.Partitions, next)
				}
				results, read = append(results, r), append(read, on)
			}
			if _, err := x.Finish(results, read); err != nil {
				b.Fatal(err)
			}
			h.SessionID, h.SessionEpoch = x.SessionID(), h.SessionEpoch+1
		}
		for range 3 {
			fetch()
		}
		b.Run(fmt.Sprintf("partitions=%d/news=0", subscribed), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				fetch()
			}
		})
		b.Run(fmt.Sprintf("partitions=%d/news=1", subscribed), func(b *testing.B) {
			b.ReportAllocs()
			n := 0
			for b.Loop() {
				b.StopTimer()
				write(b, parts[n%subscribed], 100)
				n++
				b.StartTimer()
				fetch()
			}
		})
	}
}
