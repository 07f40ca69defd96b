package session

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/cluster/replica/replicatest"
	"kserver/engine"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// hosted has the partitions of the topic t.
type hosted struct {
	broker *replicatest.Broker
	topic  *metadata.Topic
}

func host(t testing.TB, partitions int) (hosted, []*replica.Partition) {
	h := hosted{replicatest.NewBroker(t), replicatest.NewTopic("t", metadata.UUID{1}, partitions)}
	return h, h.broker.Host(h.topic)
}

// elect starts a leader epoch, with broker 1 as the leader or with no leader.
func elect(h hosted, p *replica.Partition, leader int32) {
	index := p.TopicPartition().Partition
	next := *h.topic.Partitions[index]
	next.Leader, next.LeaderEpoch = leader, next.LeaderEpoch+1
	h.topic.Partitions[index] = &next
	h.broker.Host(h.topic)
}

// trim raises the log start offset of a partition that broker 1 leads.
func trim(t testing.TB, p *replica.Partition, offset int64) {
	if err := p.Prune(offset); err != nil && p.Leadership().IsLeader {
		t.Fatal(err)
	}
}

// write appends a record of the given size.
func write(t testing.TB, p *replica.Partition, bytes int) {
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{PartitionLeaderEpoch: -1})
	b.Append(1_700_000_000_000, nil, make([]byte, bytes))
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := p.Append(batch, replica.AnyEpoch, true, engine.AppendOptions{}); err != nil {
		t.Fatal(err)
	}
}

// readIn reads partitions as a fetch does, in order within a limit, and releases what it finds.
func readIn(reqs []Partition, parts []*replica.Partition, maxBytes int) []replica.FetchResult {
	left, bytes := maxBytes, 0
	out := make([]replica.FetchResult, len(reqs))
	for i := range reqs {
		out[i], _ = parts[reqs[i].Partition].Read(&reqs[i].FetchRequest, left, bytes == 0, engine.OnWorker)
		if rg := out[i].Range; rg != nil {
			bytes += rg.Len()
			left = max(left-rg.Len(), 0)
			rg.Release()
		}
	}
	return out
}

func partsOf(reqs []Partition, parts []*replica.Partition) []*replica.Partition {
	out := make([]*replica.Partition, len(reqs))
	for i := range reqs {
		out[i] = parts[reqs[i].Partition]
	}
	return out
}

// modelSession is a reference session that reads all its partitions on every fetch.
type modelSession struct{ list []*modelPartition }

type modelPartition struct {
	Partition
	hw, start int64
}

func (m *modelSession) find(p int32) *modelPartition {
	for _, e := range m.list {
		if e.Key.Partition == p {
			return e
		}
	}
	return nil
}

func (m *modelSession) put(p Partition) {
	if e := m.find(p.Partition); e != nil {
		e.FetchRequest = p.FetchRequest
		return
	}
	m.list = append(m.list, &modelPartition{p, -1, -1})
}

// fetch returns the response, one line per partition, and the partitions that returned records.
func (m *modelSession) fetch(parts []*replica.Partition, maxBytes int, full bool) (lines []string, gave []int32) {
	reqs := make([]Partition, len(m.list))
	for i, e := range m.list {
		reqs[i] = e.Partition
	}
	var stay, back []*modelPartition
	for i, r := range readIn(reqs, parts, maxBytes) {
		e := m.list[i]
		if r.Err != nil || r.Range != nil || r.HighWatermark != e.hw || r.LogStartOffset != e.start || full {
			lines = append(lines, line(e.Key.Partition, &r))
		}
		e.hw, e.start = r.HighWatermark, r.LogStartOffset
		if r.Range == nil {
			stay = append(stay, e)
			continue
		}
		back = append(back, e)
		gave = append(gave, e.Key.Partition)
	}
	m.list = append(stay, back...)
	return lines, gave
}

func line(p int32, r *replica.FetchResult) string {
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
	m, parts := host(t, partitions)
	c, x := NewCache(Config{Slots: 10, Now: time.Now}), new(Fetch)
	var model modelSession
	var changed []Partition
	var forgotten []Key
	ask := func(p int32, offset int64) {
		changed = append(changed, Partition{
			Key:          Key{Topic: "t", Partition: p},
			FetchRequest: replica.FetchRequest{Offset: offset, MaxBytes: 1 << 20, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1},
		})
	}
	for p := range int32(partitions) {
		ask(p, 0)
	}
	session, epoch, quiet := int32(0), int32(protocol.InitialSessionEpoch), 0
	for step := range 600 {
		for range random.IntN(3) {
			p := parts[random.IntN(partitions)]
			switch random.IntN(12) {
			case 0:
				if hw := p.HighWatermark(); hw > 0 {
					trim(t, p, random.Int64N(hw+1))
				}
			case 1:
				elect(m, p, []int32{metadata.NoLeader, 1, 1}[random.IntN(3)])
			case 2, 3:
				q := int32(random.IntN(partitions))
				ask(q, random.Int64N(parts[q].HighWatermark()+1))
			case 4:
				q := int32(random.IntN(partitions))
				changed = slices.DeleteFunc(changed, func(p Partition) bool { return p.Partition == q })
				if epoch != protocol.InitialSessionEpoch && len(model.list) > 2 {
					forgotten = append(forgotten, Key{Topic: "t", Partition: q})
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
			model.list = slices.DeleteFunc(model.list, func(e *modelPartition) bool { return e.Key.Partition == k.Partition })
		}
		if err := c.Begin(&Head{SessionID: session, SessionEpoch: epoch, Partitions: changed, Forgotten: forgotten}, x); err != nil {
			t.Fatal(err)
		}
		quiet += x.Quiet()
		maxBytes := 1 + random.IntN(1000)
		want, gave := model.fetch(parts, maxBytes, epoch == protocol.InitialSessionEpoch)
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
func quieted(t *testing.T, c *Cache, parts []*replica.Partition) (x *Fetch) {
	t.Helper()
	x = new(Fetch)
	h := Head{SessionEpoch: protocol.InitialSessionEpoch}
	for p := range parts {
		h.Partitions = append(h.Partitions, part("t", int32(p), parts[p].HighWatermark()))
		h.Partitions[p].CurrentLeaderEpoch, h.Partitions[p].LastFetchedEpoch = -1, -1
		if _, ok := parts[p].Read(&h.Partitions[p].FetchRequest, 1, true, engine.OnWorker); !ok {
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
		h = Head{SessionID: x.SessionID(), SessionEpoch: h.SessionEpoch + 1}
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
	_, parts := host(t, 2)
	c := NewCache(Config{Slots: 10, Now: time.Now})
	x := quieted(t, c, parts)
	h := Head{SessionID: x.SessionID(), SessionEpoch: x.epoch, Partitions: []Partition{part("t", 1, 0)}}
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
		h = Head{SessionID: x.SessionID(), SessionEpoch: h.SessionEpoch + 1}
	}
}

// The readable bytes of several partitions add up to complete a delayed fetch.
func TestSessionCountsForTheWaitingFetch(t *testing.T) {
	_, parts := host(t, 3)
	x := quieted(t, NewCache(Config{Slots: 10, Now: time.Now}), parts)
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
	m, parts := host(t, 2)
	for name, end := range map[string]func(c *Cache, x *Fetch){
		"not the leader": func(*Cache, *Fetch) { elect(m, parts[1], metadata.NoLeader) },
		"closed":         func(c *Cache, x *Fetch) { c.Close(x.SessionID()) },
		"overtaken": func(c *Cache, x *Fetch) {
			if err := c.Begin(&Head{SessionID: x.SessionID(), SessionEpoch: x.epoch}, new(Fetch)); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			elect(m, parts[1], 1)
			c := NewCache(Config{Slots: 10, Now: time.Now})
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
	_, parts := host(t, partitions)
	c := NewCache(Config{Slots: 10, Now: time.Now})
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
	h := Head{SessionID: x.SessionID(), SessionEpoch: x.epoch}
	for seen := int64(0); seen < writers*each; {
		h.Partitions = h.Partitions[:0]
		results := readIn(x.Partitions, parts, 1<<20)
		if !slices.ContainsFunc(results, func(r replica.FetchResult) bool { return r.Range != nil }) {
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
		_, parts := host(b, subscribed)
		c, x := NewCache(Config{Slots: 10, Now: time.Now}), new(Fetch)
		h := Head{SessionEpoch: protocol.InitialSessionEpoch}
		for p := range parts {
			h.Partitions = append(h.Partitions, Partition{
				Key:          Key{Topic: "t", Partition: int32(p)},
				FetchRequest: replica.FetchRequest{MaxBytes: 1 << 20, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1},
			})
		}
		results, read := make([]replica.FetchResult, 0, subscribed), make([]*replica.Partition, 0, subscribed)
		fetch := func() {
			if err := c.Begin(&h, x); err != nil {
				b.Fatal(err)
			}
			h.Partitions, results, read = h.Partitions[:0], results[:0], read[:0]
			for i := range x.Partitions {
				p := &x.Partitions[i]
				on := parts[p.Partition]
				r, _ := on.Read(&p.FetchRequest, 1<<20, true, engine.OnWorker)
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
