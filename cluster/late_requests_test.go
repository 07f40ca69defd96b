//go:build e2e

package cluster

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"kserver/engine/vfs"
	"kserver/internal/testkit/history"
)

var lateSeed = flag.Uint64("late.seed", 1, "seed of what TestLateRequests does to requests")

// TestLateRequests: transactional requests that arrive late, twice or out of order have no effect.
// Each transaction is atomic, each input record is copied exactly once, and no transaction stays open.
//
// With transaction version 1, all transactions of a producer have the same epoch, so the broker cannot
// tell which transaction an EndTxn or an offset commit belongs to. For those clients, only the
// requests that can be told apart are delayed.
func TestLateRequests(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		keys []int16
		opts []kgo.Opt
	}{
		{"version 2", []int16{int16(kmsg.Produce), int16(kmsg.EndTxn), int16(kmsg.TxnOffsetCommit), int16(kmsg.InitProducerID)}, nil},
		{"version 1", []int16{int16(kmsg.Produce), int16(kmsg.AddPartitionsToTxn), int16(kmsg.AddOffsetsToTxn)}, []kgo.Opt{kgo.MaxVersions(kversion.V3_5_0())}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			l := newLateFrames(t, *lateSeed, c.keys...)
			copyLate(t, l, c.opts)
			t.Logf("requests: %d, %v", l.passed, l.done)
			for _, what := range []string{"held", "repeated", "unheard"} {
				if l.done[what] == 0 {
					t.Errorf("no request is %s", what)
				}
			}
		})
	}
}

const (
	lateCopiers    = 2
	latePartitions = 2
	lateRecords    = 300
	// copyTimeout is far longer than the copiers should need.
	copyTimeout = 5 * time.Minute
)

// copyLate runs group members that copy records from one topic to another in transactions, and checks the result.
func copyLate(t *testing.T, l *lateFrames, opts []kgo.Opt) {
	b := serveOn(t, vfs.NewMem(), "/data")
	defer stopBroker(t, b)
	for _, topic := range []string{"in", "out"} {
		createTopic(t, client(t, b), topic, latePartitions, nil)
	}
	h := &history.History{Finished: map[string]string{"copiers": "in"}}
	in := client(t, b, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for i := range lateRecords {
		r := &kgo.Record{Topic: "in", Partition: int32(i % latePartitions), Value: fmt.Append(nil, i)}
		if err := in.ProduceSync(testContext(t), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
		h.Txns = append(h.Txns, history.Txn{Producer: "in", Writes: []history.Record{seenRecord(r)}, Outcome: history.Committed})
	}
	ctx, cancel := context.WithTimeout(t.Context(), copyTimeout)
	defer cancel()
	all := lateCopies{ctx: ctx, t: t, b: b, l: l, opts: opts, h: h, began: time.Now(), admin: kadm.NewClient(client(t, b))}
	var copiers sync.WaitGroup
	for i := range lateCopiers {
		copiers.Go(func() { all.copy(fmt.Sprint("copier-", i), rand.New(rand.NewPCG(*lateSeed, uint64(i)))) })
	}
	copiers.Wait()
	l.deliverAll()
	h.Final = map[history.Partition][]history.Record{}
	for _, topic := range []string{"in", "out"} {
		for _, r := range allCommitted(t, b, topic) {
			p := history.Partition{Topic: topic, Index: r.Partition}
			h.Final[p] = append(h.Final[p], seenRecord(r))
		}
	}
	for _, f := range h.Check() {
		t.Error(f)
	}
}

func seenRecord(r *kgo.Record) history.Record {
	return history.Record{Partition: history.Partition{Topic: r.Topic, Index: r.Partition}, Offset: r.Offset, Value: string(r.Value)}
}

// allCommitted reads the committed records of a topic up to its end. No open transaction may block the read.
func allCommitted(t *testing.T, b *Broker, topic string) (out []*kgo.Record) {
	t.Helper()
	admin := kadm.NewClient(client(t, b))
	stable, err := admin.ListCommittedOffsets(testContext(t), topic)
	if err != nil {
		t.Fatal(err)
	}
	ends, err := admin.ListEndOffsets(testContext(t), topic)
	if err != nil {
		t.Fatal(err)
	}
	left := map[int32]int64{}
	ends.Each(func(end kadm.ListedOffset) {
		if s, _ := stable.Lookup(topic, end.Partition); s.Offset != end.Offset {
			t.Errorf("%s-%d: a transaction is open: the last stable offset is %d, the end %d", topic, end.Partition, s.Offset, end.Offset)
		}
		if end.Offset > 0 {
			left[end.Partition] = end.Offset
		}
	})
	// Markers have offsets, too: only a consumer that keeps them sees the end.
	cl := client(t, b, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	for ctx := testContext(t); len(left) > 0; {
		f := cl.PollFetches(ctx)
		if err := f.Err0(); err != nil {
			t.Fatalf("%s is not read to its end: %v", topic, err)
		}
		f.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				out = append(out, r)
			}
			if r.Offset+1 >= left[r.Partition] {
				delete(left, r.Partition)
			}
		})
	}
	return out
}

// lateCopies is the state that the copiers share.
type lateCopies struct {
	t     *testing.T
	b     *Broker
	l     *lateFrames
	opts  []kgo.Opt
	admin *kadm.Client
	ctx   context.Context

	mu     sync.Mutex
	h      *history.History
	began  time.Time
	serial int
}

// copy copies until the whole input is copied. A client whose transaction ends in an error is replaced by another one with
// the same transactional id.
func (c *lateCopies) copy(id string, rng *rand.Rand) {
	for !c.finished() {
		if c.ctx.Err() != nil {
			c.t.Errorf("%s has not copied everything in %v", id, copyTimeout)
			return
		}
		s, err := kgo.NewGroupTransactSession(append([]kgo.Opt{
			kgo.SeedBrokers(c.b.address()), kgo.Dialer(c.l.dial), kgo.TransactionalID(id), kgo.TransactionTimeout(10 * time.Second),
			kgo.ConsumerGroup("copiers"), kgo.ConsumeTopics("in"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
			kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.FetchMaxWait(100 * time.Millisecond),
			kgo.HeartbeatInterval(100 * time.Millisecond),
		}, c.opts...)...)
		if err != nil {
			c.t.Error(err)
			return
		}
		for err == nil && !c.finished() {
			err = c.transaction(s, id, rng)
		}
		_ = s.Client().LeaveGroupContext(c.ctx)
		s.Close()
	}
}

func (c *lateCopies) transaction(s *kgo.GroupTransactSession, id string, rng *rand.Rand) error {
	ctx := c.ctx
	var reads []history.Record
	soon, cancel := context.WithTimeout(ctx, 100*time.Millisecond) // another member may have the rest
	defer cancel()
	s.PollRecords(soon, 1+rng.IntN(8)).EachRecord(func(r *kgo.Record) { reads = append(reads, seenRecord(r)) })
	if len(reads) == 0 {
		return ctx.Err()
	}
	if err := s.Begin(); err != nil {
		return err
	}
	c.mu.Lock()
	c.serial++
	serial := c.serial
	c.mu.Unlock()
	x := history.Txn{Producer: id, Group: "copiers", Reads: reads}
	var records []*kgo.Record
	for _, r := range reads {
		out := &kgo.Record{Topic: "out", Partition: r.Partition.Index, Value: fmt.Appendf(nil, "%s#%d", r.Value, serial), Offset: -1}
		records = append(records, out)
		x.Writes = append(x.Writes, seenRecord(out))
		s.Produce(ctx, out, nil)
	}
	try := kgo.TransactionEndTry(rng.IntN(10) > 0)
	if err := s.Client().Flush(ctx); err != nil {
		try = kgo.TryAbort
	}
	if try == kgo.TryCommit {
		x.CommitAsked = int64(time.Since(c.began))
	}
	committed, err := s.End(ctx, try)
	if err == nil {
		for i, r := range records {
			x.Writes[i] = seenRecord(r)
		}
		x.Outcome = history.Committed
		if !committed {
			x.Outcome = history.Aborted
		}
	} else {
		c.t.Logf("%s: end of a transaction: %v", id, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.h.Txns = append(c.h.Txns, x)
	return err
}

// finished reports whether the group has committed the end of the input.
func (c *lateCopies) finished() bool {
	offsets, err := c.admin.FetchOffsets(c.ctx, "copiers")
	if err != nil {
		return false
	}
	at := int64(0)
	offsets.Each(func(o kadm.OffsetResponse) { at += o.At })
	return at == lateRecords
}

// TestLateCommits: an offset commit that arrives after its member has left the group and another has
// joined has no effect.
func TestLateCommits(t *testing.T) {
	t.Parallel()
	b := serveOn(t, vfs.NewMem(), "/data")
	defer stopBroker(t, b)
	createTopic(t, client(t, b), "t", 1, nil)
	cl := client(t, b, kgo.DefaultProduceTopic("t"))
	for i := range 10 {
		if err := cl.ProduceSync(testContext(t), kgo.StringRecord(fmt.Sprint(i))).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	l := newLateFrames(t, 1, int16(kmsg.OffsetCommit))
	l.held, l.repeated, l.unheard, l.missed = 0, 100, 0, 1<<30
	commit := func(from, to int64, opts ...kgo.Opt) {
		cl := client(t, b, append([]kgo.Opt{
			kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		}, opts...)...)
		defer cl.Close()
		for offset := from; offset < to; offset++ {
			r := cl.PollRecords(testContext(t), 1).Records()
			if len(r) != 1 || r[0].Offset != offset {
				t.Fatalf("read %v, not offset %d", r, offset)
			}
			if err := cl.CommitRecords(testContext(t), r[0]); err != nil {
				t.Fatal(err)
			}
		}
	}
	commit(0, 5, kgo.Dialer(l.dial))
	commit(5, 10)
	if n := l.deliverAll(); n < 5 {
		t.Errorf("%d commits are late", n)
	}
	offsets, err := kadm.NewClient(cl).FetchOffsets(testContext(t), "g")
	if err != nil {
		t.Fatal(err)
	}
	if o, _ := offsets.Lookup("t", 0); o.At != 10 {
		t.Errorf("the group is at offset %d after late commits, not 10", o.At)
	}
}
