package load

import (
	"cmp"
	"container/heap"
	"context"
	"encoding/binary"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/internal/report"
	"kserver/cmd/kbench/traffic"
	"kserver/cmd/kbench/wire"
)

// A producer of recorded traffic encodes its own requests, and sends them on a schedule. A client would join the batches that wait for
// a slow cluster, and so give that cluster less work than a fast one. The file and the seed alone decide what is sent.

// ReplayLine is a line of producers of recorded traffic, and what they have sent. It is safe for concurrent use.
type ReplayLine struct {
	Set       *traffic.Topics
	Producers *traffic.Producers
	Topics    []string
	Leaders   []map[int32]string // of each topic, at first

	Acknowledged atomic.Int64 // records of the whole run
	mu           sync.Mutex
	Sent         report.Replayed // of what was due in the measured window; read it after the run

	codec      wire.Codec
	compressor kgo.Compressor // nil without a codec
	filler     []byte
}

func (l *ReplayLine) count(more report.Replayed) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.Sent.Add(more)
}

// Replay holds the connected producers of one line, or of the lines with the same name.
type Replay []*replayer

// PrepareReplay connects the producers. o has the settings of the connection. The caller closes the result, also after an error.
func PrepareReplay(ctx context.Context, o ProduceOptions, lines []*ReplayLine, seed int, transactionsV2 bool) (r Replay, err error) {
	for _, l := range lines {
		l.codec, _ = wire.ParseCodec(l.Producers.Codec) // package traffic has checked it
		l.compressor, err = kgo.DefaultCompressor(kgoCodec(int8(l.codec)))
		if err != nil {
			return nil, err
		}
		l.filler = fitFiller(l.Producers, l.Set.AllPartitions(), l.compressor)
	}
	for i := range lines[0].Producers.Count {
		p := &replayer{Producers: lines[0].Producers, o: &o, index: i, v2: transactionsV2}
		p.addLanes(lines, rand.New(rand.NewPCG(uint64(seed), uint64(i))))
		r = append(r, p)
	}
	return r, RunAll(ctx, len(r), func(ctx context.Context, i int) error { return r[i].connect(ctx) })
}

// Run produces, and waits for the responses. The meter needs a worker for each producer. Run lasts for the whole window even if the
// last batch is due much earlier, because the costs are measured until it returns.
func (r Replay) Run(ctx context.Context, m *Meter) error {
	err := RunAll(ctx, len(r), func(ctx context.Context, i int) error { return r[i].run(ctx, m) })
	if err == nil {
		_ = pace.SleepUntil(ctx, m.Window.End) // the caller notices an interruption
	}
	return err
}

// Close disconnects the producers.
func (r Replay) Close() {
	for _, p := range r {
		p.disconnect()
		if p.client != nil {
			p.client.Close()
		}
	}
}

// ReplayTime returns the scheduled time of a record of a Replay, or 0 if it has none.
func ReplayTime(value []byte) int64 {
	if len(value) < timeBytes {
		return 0
	}
	return int64(binary.BigEndian.Uint64(value))
}

// replayLane is one producer's part of a line.
type replayLane struct {
	*ReplayLine
	generator *generator
	turns     *turns
	rate      float64
	steady    float64 // the second of the run in which a steady rate would bring its next record
	sizes     []int   // of its batches in the request that is being filled
}

// due returns the time of the lane's next record, or the end of the window. Bursts begin with the measurement.
func (l *replayLane) due(w Window) int64 {
	ns := 1e9 * l.Set.When(l.steady-float64(w.From-w.Start)/1e9)
	if ns < float64(w.End-w.From) { // false for the infinity or NaN of a tiny rate
		return w.From + int64(ns)
	}
	return w.End
}

// addLanes gives the producer a random phase, so that the producers do not send in step.
func (p *replayer) addLanes(lines []*ReplayLine, rng *rand.Rand) {
	phase, batchRate := rng.Float64(), 0.0
	for _, l := range lines {
		batchRate += l.Producers.Rate / float64(p.Count) / l.Producers.Batch.Mean()
	}
	for _, l := range lines {
		own, rate := l.Producers, l.Producers.Rate/float64(p.Count)
		p.lanes = append(p.lanes, &replayLane{
			ReplayLine: l, generator: newGenerator(own, l.Set.AllPartitions(), l.filler, rng), turns: newTurns(l.Set, own, rng),
			rate: rate, steady: phase * max(p.Request/batchRate, own.Batch.Mean()/rate),
		})
	}
}

// first returns the lane whose record is next, and when that is due.
func (p *replayer) first() (*replayLane, int64) {
	w := p.m.Window
	l := slices.MinFunc(p.lanes, func(a, b *replayLane) int { return cmp.Compare(a.due(w), b.due(w)) })
	return l, l.due(w)
}

// schedule passes each request to send when its first record is due, until the window or ctx ends.
func (p *replayer) schedule(ctx context.Context, send func([]batch)) {
	clock, w := pace.LockThread(), p.m.Window
	defer clock.Release()
	for {
		_, due := p.first()
		if _, ok := pace.New(pace.Schedule{Start: due, Interval: 1}, clock).Wait(ctx, w.End); !ok {
			return
		}
		if p.drain.Err() != nil { // too far behind the schedule
			for _, l := range p.lanes {
				p.m.Unsent(int64(math.Ceil(float64(w.End-l.due(w)) / 1e9 * l.rate)))
			}
			return
		}
		send(p.request(due))
	}
}

// request returns the batches of the next request. What it lacks of the mean number is left to the next one.
func (p *replayer) request(due int64) (batches []batch) {
	const enoughBytes = 32 << 20 // Kafka accepts requests of 100 MiB
	p.owed, p.requests = min(p.owed, p.Request)+p.Request, p.requests+1
	for bytes := 0.0; p.owed >= 1 && bytes < enoughBytes; p.owed-- {
		l, next := p.first()
		if next == p.m.Window.End || len(l.sizes) == l.turns.Len() {
			break
		}
		n := l.generator.batch.next()
		l.sizes, l.steady = append(l.sizes, n), l.steady+float64(n)/l.rate
		bytes += float64(n) * l.Producers.RecordBytes()
	}
	for _, l := range p.lanes {
		l.turns.assign(l.sizes, func(partition, size int) { batches = append(batches, p.encode(l, partition, size, due)) })
		l.sizes = l.sizes[:0]
	}
	return batches
}

// encode returns a batch for a partition of a lane's set.
func (p *replayer) encode(l *replayLane, partition, records int, due int64) batch {
	stamp, codec := due, l.codec
	if l.Set.Transactional() { // its consumers wait for commits, which says nothing about the cluster
		stamp = 0
	}
	plain, packed, valueBytes := l.generator.encode(records, partition, stamp, l.compressor)
	if len(packed) >= len(plain) { // as clients do
		packed, codec = plain, wire.CodecNone
	}
	if p.m.Window.contains(due) {
		l.count(report.Replayed{Generated: int64(records), ValueBytes: int64(valueBytes)})
	}
	topic, id := partition%len(l.Topics), int32(partition/len(l.Topics))
	return batch{
		Batch: wire.NewBatch(packed, records, codec, p.Transaction > 0, time.Now().UnixMilli()),
		line:  l.ReplayLine, to: destination{l.Topics[topic], id}, due: due, sent: pace.Now(), request: p.requests,
		records: int64(records), valueBytes: int64(valueBytes), plain: int64(len(plain)), packed: int64(len(packed)),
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
func newTurns(set *traffic.Topics, p *traffic.Producers, rng *rand.Rand) *turns {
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
			t = append(t, nextTurn{i, rng.Float64() * p.Batch.Mean() / rate, 1 / rate})
		}
	}
	heap.Init(&t)
	return &t
}

// assign passes each batch size to send, with a partition of its own. The one that is most behind gets the largest.
func (t *turns) assign(sizes []int, send func(partition, size int)) {
	var next []nextTurn
	for range sizes {
		next = append(next, heap.Pop(t).(nextTurn))
	}
	slices.SortFunc(next, func(a, b nextTurn) int { return cmp.Compare(a.at, b.at) })
	slices.SortFunc(sizes, func(a, b int) int { return cmp.Compare(b, a) })
	for i, size := range sizes {
		own := &next[i]
		own.at += float64(size) * own.cost
		send(own.partition, size)
	}
	for _, own := range next {
		heap.Push(t, own)
	}
}
