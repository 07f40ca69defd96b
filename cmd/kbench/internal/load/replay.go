package load

import (
	"cmp"
	"container/heap"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/traffic"
	"kserver/cmd/kbench/wire"
)

// A producer of recorded traffic sends whole requests on a schedule, because a linger would not give the recorded batches on
// another machine. The client still joins batches that wait for a slow cluster, as that of an application would.

// replayLinger only keeps the client from sending a request before it is complete.
const replayLinger = 5 * time.Millisecond

// Replay is the load of one class of producers of recorded traffic, and what they have sent. It is safe for concurrent use.
type Replay struct {
	set       *traffic.Topics
	producers *traffic.Producers
	topics    []string
	filler    []byte
	window    Window

	// Acknowledged counts the records of the whole run. The other counters cover the measured window.
	Acknowledged                     atomic.Int64
	Records, Batches, Plain, Packed  atomic.Int64 // as the client has written them; Plain and Packed are bytes around compression
	GeneratedRecords, GeneratedBytes atomic.Int64
}

// NewReplay completes o, which has the settings of the connection, for producers of a set with these topics.
func NewReplay(o *ProduceOptions, set *traffic.Topics, p *traffic.Producers, topics []string) (r *Replay, err error) {
	const maxBufferedRecords, maxBufferedBytes = 4 << 20, 1 << 30
	r = &Replay{set: set, producers: p, topics: topics}
	o.Codec, err = wire.ParseCodec(p.Codec)
	if err != nil {
		return nil, err
	}
	o.Replay, o.Topic, o.Producers, o.Rate, o.RecordSize = r, topics[0], p.Count, p.Rate, int(p.Size.Mean())
	o.Acks = map[string]int16{"all": -1, "1": 1, "0": 0}[p.Acks]
	o.Idempotent, o.Linger = p.Idempotent || p.Transaction > 0, replayLinger
	o.BatchBytes = p.BatchBytes()
	affordable := min(maxBufferedRecords, maxBufferedBytes/(o.RecordSize+1)) / p.Count
	o.Buffered = max(o.Buffered, min(2*int(p.Batch.Max()*p.Request), affordable))
	if p.Transaction > 0 {
		o.TransactionRecords = max(1, int(p.Transaction+0.5))
	}
	r.filler, err = fitFiller(p, set.AllPartitions(), kgoCodec(int8(o.Codec)))
	return r, err
}

// Run is ProduceReal for the options that NewReplay has completed. It lasts for the whole window even if the last batch is due
// much earlier, because the costs are measured until it returns.
func (r *Replay) Run(ctx context.Context, o *ProduceOptions, m *Meter) error {
	r.window = m.Window
	err := ProduceReal(ctx, o, m)
	if err == nil {
		_ = pace.SleepUntil(ctx, m.Window.End) // the caller notices an interruption
	}
	return err
}

// OnProduceBatchWritten implements kgo.HookProduceBatchWritten.
func (r *Replay) OnProduceBatchWritten(_ kgo.BrokerMetadata, _ string, _ int32, batch kgo.ProduceBatchMetrics) {
	if r.window.contains(pace.Now()) {
		r.Records.Add(int64(batch.NumRecords))
		r.Batches.Add(1)
		r.Plain.Add(int64(batch.UncompressedBytes))
		r.Packed.Add(int64(batch.CompressedBytes))
	}
}

// ReplayTime returns the scheduled time of a record of a Replay, or 0 if it has none.
func ReplayTime(value []byte) int64 {
	if len(value) < timeBytes {
		return 0
	}
	return int64(binary.BigEndian.Uint64(value))
}

// replay sends requests until the window ends, and commits them if the producer is transactional.
func (p *kgoProducer) replay(ctx, drain context.Context, clock pace.Clock) error {
	r, end := p.o.Replay, p.m.Window.End
	g := newGenerator(r.producers, r.set.AllPartitions(), r.filler)
	turns := newTurns(r.set, r.producers)
	// A request is due with its first record. The producers begin at random times, so that they do not send in step.
	schedule := pace.Split(p.m.Window.Start, p.o.Rate/float64(p.o.Producers), 0, 1)
	delay := rand.Float64() * schedule.Interval * g.Batch.Mean() * g.Request
	if p.o.Rate == 0 || delay >= float64(end-schedule.Start) { // a tiny rate can be scaled to 0, which a schedule takes for no limit
		return nil
	}
	schedule.Start += int64(delay)
	pacer := pace.New(schedule, clock)
	txn := replayTransaction{p: p}
	for due, ok := pacer.Wait(ctx, end); ok; due, ok = pacer.Wait(ctx, end) {
		if drain.Err() != nil { // too far behind the schedule
			p.m.Unsent(1 + pacer.Left(end))
			break
		}
		if err := txn.begin(due); err != nil {
			return err
		}
		records := p.request(drain, g, turns, due)
		pacer.Skip(records - 1)
		if err := txn.add(drain, records, float64(due)+float64(records)*schedule.Interval); err != nil {
			return err
		}
	}
	_ = p.client.Flush(drain) // Close fails what is left
	return txn.commit(drain)
}

// unlinger is a context that has ended. With it, Flush sends what lingers, and does not wait.
var unlinger = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// request passes the batches of one request to the client, and counts their records.
func (p *kgoProducer) request(ctx context.Context, g *generator, turns *turns, due int64) (records int) {
	r, sizes, bytes := p.o.Replay, make([]int, g.request.next()), 0
	for i := range sizes {
		sizes[i] = g.batch.next()
	}
	stamp := due
	if r.set.Transactional() { // its consumers wait for commits, which says nothing about the cluster
		stamp = 0
	}
	turns.assign(sizes, func(partition, size int) {
		for range size {
			record := g.record(p.buffer(), partition, stamp)
			record.Topic, record.Partition = r.topics[partition%len(r.topics)], int32(partition/len(r.topics))
			records, bytes = records+1, bytes+len(record.Value)
			p.submit(ctx, record, place{}, due)
		}
	})
	_ = p.client.Flush(unlinger)
	if r.window.contains(due) {
		r.GeneratedRecords.Add(int64(records))
		r.GeneratedBytes.Add(int64(bytes))
	}
	return records
}

// MaxTransactionTime ends a transaction well before its timeout, also if a low --scale leaves it without its records.
const MaxTransactionTime = 15 * time.Second

// CutsTransactions reports whether the last request of these producers' mean transaction is due only after MaxTransactionTime.
func CutsTransactions(p *traffic.Producers) bool {
	request := p.Batch.Mean() * p.Request // records
	beforeLast := (math.Ceil(p.Transaction/request) - 1) * request
	return beforeLast/(p.Rate/float64(p.Count)) >= MaxTransactionTime.Seconds()
}

// replayTransaction ends a producer's transactions after the recorded number of records. Without transactions it does nothing.
type replayTransaction struct {
	p       *kgoProducer
	open    bool
	began   int64
	records int // past the last full transaction, so that the mean stays when a request does not fit
}

func (t *replayTransaction) begin(due int64) error {
	if t.open || t.p.o.TransactionRecords == 0 {
		return nil
	}
	t.open, t.began = true, due
	return t.p.client.BeginTransaction()
}

// add counts the records of a request. The next request is due at nextDue.
func (t *replayTransaction) add(ctx context.Context, records int, nextDue float64) error {
	t.records += records
	canWait := t.records < t.p.o.TransactionRecords && nextDue-float64(t.began) < float64(MaxTransactionTime)
	if !t.open || canWait {
		return nil
	}
	if t.records < t.p.o.TransactionRecords {
		t.records = 0
	}
	t.records %= t.p.o.TransactionRecords
	return t.commit(ctx)
}

func (t *replayTransaction) commit(ctx context.Context) error {
	if !t.open {
		return nil
	}
	t.open = false
	err := t.p.client.Flush(ctx)
	if err == nil && t.p.failed.Load() {
		return t.p.client.EndTransaction(ctx, kgo.TryAbort) // the meter has the reason
	}
	if err == nil {
		err = t.p.client.EndTransaction(ctx, kgo.TryCommit)
	}
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("commit a transaction on topic %s: %w", t.p.o.Topic, err)
	}
	return nil // after the end of the run, the meter or the consumers show what is missing
}

// abortOpenTransaction ends what a producer that was cut off has left open, by starting a successor. That transaction would block the
// consumers in the next steps of a search.
func (p *kgoProducer) abortOpenTransaction(ctx context.Context) {
	const timeout = 30 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if successor, err := newKgoProducer(p.o, p.m, p.index); err == nil {
		defer successor.client.Close()
		_, _, _ = successor.client.ProducerID(ctx) // after a failure, the transaction's own timeout aborts it
	}
}

// turns gives each partition its share of a producer's records. It is a heap, with the partition on top whose turn is next.
type turns []nextTurn

type nextTurn struct {
	partition int
	// at is when the partition has its next turn, in records of the producer. Each record that it gets adds cost.
	at, cost float64
}

func (t turns) Len() int           { return len(t) }
func (t turns) Less(i, j int) bool { return t[i].at < t[j].at }
func (t turns) Swap(i, j int)      { t[i], t[j] = t[j], t[i] }
func (t *turns) Push(x any)        { *t = append(*t, x.(nextTurn)) }
func (t *turns) Pop() any {
	last := (*t)[len(*t)-1]
	*t = (*t)[:len(*t)-1]
	return last
}

// newTurns gives the first partitions the highest rates.
func newTurns(set *traffic.Topics, p *traffic.Producers) *turns {
	skew := slices.SortedFunc(slices.Values(set.Skew), func(a, b traffic.Bucket) int { return cmp.Compare(b.Value, a.Value) })
	if len(skew) == 0 {
		skew = traffic.Constant(1)
	}
	var t turns
	for i, n := 0, set.AllPartitions(); i < n; i++ {
		rate := traffic.Distribution(skew).At((float64(i) + 0.5) / float64(n))
		if i == 0 {
			rate = cmp.Or(rate, 1) // the busy partitions may be too rare for this set
		}
		if rate > 0 {
			t = append(t, nextTurn{i, rand.Float64() * p.Batch.Mean() / rate, 1 / rate})
		}
	}
	heap.Init(&t)
	return &t
}

// assign passes each batch size to send, with a partition of its own if there are enough. The one that is most behind gets the largest.
func (t *turns) assign(sizes []int, send func(partition, size int)) {
	var next []nextTurn
	for len(next) < len(sizes) && t.Len() > 0 {
		next = append(next, heap.Pop(t).(nextTurn))
	}
	slices.SortFunc(next, func(a, b nextTurn) int { return cmp.Compare(a.at, b.at) })
	slices.SortFunc(sizes, func(a, b int) int { return cmp.Compare(b, a) })
	for i, size := range sizes {
		own := &next[i%len(next)]
		own.at += float64(size) * own.cost
		send(own.partition, size)
	}
	for _, own := range next {
		heap.Push(t, own)
	}
}
