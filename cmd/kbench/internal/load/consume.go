package load

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"kserver/cmd/kbench/integrity"
	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/wire"
)

// AtEnd selects what a consumer does when it has read the records that a partition had at the start.
type AtEnd string

// The values of AtEnd.
const (
	AtEndStop   AtEnd = "stop"   // stop reading the partition; the run ends when all are read
	AtEndWait   AtEnd = "wait"   // wait for more
	AtEndRewind AtEnd = "rewind" // start over
)

// ConsumeOptions say what is consumed and how.
type ConsumeOptions struct {
	Via       wire.Via `json:"-"`
	Brokers   []string
	ClientID  string
	Topic     string
	Leaders   map[int32]string
	Consumers int
	FanOut    bool            // every consumer reads all partitions instead of its share
	From      map[int32]int64 // first offset per partition
	To        map[int32]int64 // exclusive end offset per partition, at which AtEnd applies
	AtEnd     AtEnd
	// Others holds further topics that a group reads, with their From. None has more partitions than Topic.
	Others map[string]map[int32]int64

	// ReadCommitted makes the real driver skip the records of open and aborted transactions.
	ReadCommitted bool

	MinBytes, MaxBytes, PartitionMaxBytes int32
	MaxWaitMs                             int32
	Pipeline                              int // raw driver: fetches in flight per connection, over separate partitions

	// Pause is a time, from its Start to its From, in which the consumers read nothing, so that a backlog grows.
	Pause     Window
	Incidents *Incidents

	// Visit, when set, is called with every record, in order within a partition, from many goroutines. now is when the records arrived.
	Visit func(worker int, partition int32, offset int64, value []byte, now int64) error `json:"-"`
	// VisitorCounts means that the visitor counts records and latencies, so the consumers do not report to the meter.
	VisitorCounts bool
}

// pause waits while the consumers are paused, or until ctx ends.
func (o *ConsumeOptions) pause(ctx context.Context) {
	if now := pace.Now(); now >= o.Pause.Start && now < o.Pause.From {
		_ = pace.SleepUntil(ctx, o.Pause.From) // the caller notices the end of ctx
	}
}

// partitions returns all partitions, in order.
func (o *ConsumeOptions) partitions() []int32 { return slices.Sorted(maps.Keys(o.Leaders)) }

// reads returns the partitions that consumer i reads.
func (o *ConsumeOptions) reads(i int) []int32 {
	all := o.partitions()
	if o.FanOut {
		return all
	}
	if o.Consumers > len(all) {
		return []int32{all[i%len(all)]}
	}
	var mine []int32
	for _, p := range all {
		if int(p)%o.Consumers == i {
			mine = append(mine, p)
		}
	}
	return mine
}

// consumeLanes splits every consumer's partitions by leader.
func consumeLanes(o *ConsumeOptions) (lanes []lane) {
	for i := range o.Consumers {
		lanes = append(lanes, lanesOf(i, o.reads(i), o.Leaders, 0)...)
	}
	return lanes
}

// ConsumeReal runs o.Consumers consumers of the real driver until ctx ends, the window ends, or everything is read
// (AtEndStop). Latencies are those of Fetch requests. The meter needs o.Consumers workers.
func ConsumeReal(ctx context.Context, o *ConsumeOptions, m *Meter) error {
	return RunAll(ctx, o.Consumers, func(ctx context.Context, i int) error {
		return consumeKgo(ctx, o, m, i)
	})
}

// RawConsumeLanes is the number of connections that ConsumeRaw opens, hence of workers its meter needs.
func RawConsumeLanes(o *ConsumeOptions) int { return len(consumeLanes(o)) }

// ConsumeRaw is ConsumeReal with the raw driver.
func ConsumeRaw(ctx context.Context, o *ConsumeOptions, m *Meter) error {
	lanes := consumeLanes(o)
	return RunAll(ctx, len(lanes), func(ctx context.Context, i int) error {
		c, err := newRawConsumer(ctx, o, m, i, lanes[i])
		if err != nil {
			return err
		}
		return c.run(ctx)
	})
}

// position tracks a consumer's progress in one partition.
type position struct {
	partition      int32
	from, next, to int64
}

func (o *ConsumeOptions) positions(partitions []int32) map[int32]*position {
	ps := make(map[int32]*position, len(partitions))
	for _, p := range partitions {
		ps[p] = &position{partition: p, from: o.From[p], next: o.From[p], to: o.To[p]}
	}
	return ps
}

// atEnd returns the AtEnd action that applies to p now.
func (p *position) atEnd(rule AtEnd) (done, rewind bool) {
	if p.next < p.to {
		return false, false
	}
	return rule == AtEndStop || rule == AtEndRewind && p.from >= p.to, rule == AtEndRewind && p.from < p.to
}

// Arrivals processes stamped records as consumers receive them. It measures their end-to-end
// latency and, with a checker, verifies their order. It is safe for concurrent use.
type Arrivals struct {
	run   uint64
	meter *Meter // latencies and counts end to end
	count atomic.Int64

	mu      sync.Mutex
	checker *integrity.Checker
}

// NewArrivals returns an Arrivals for the records of run. meter or checker may be nil.
func NewArrivals(run uint64, meter *Meter, checker *integrity.Checker) *Arrivals {
	return &Arrivals{run: run, meter: meter, checker: checker}
}

// Visit is a ConsumeOptions.Visit.
func (a *Arrivals) Visit(worker int, partition int32, offset int64, value []byte, now int64) error {
	if err := a.Measure(worker, value, now); err != nil || a.checker == nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := a.checker.Observe(partition, offset, value); err != nil {
		return fmt.Errorf("integrity check: %w", err)
	}
	return nil
}

// Measure counts a record and its latency without verifying it, so a record may arrive several times.
func (a *Arrivals) Measure(worker int, value []byte, now int64) error {
	if a.meter == nil {
		return nil
	}
	s, err := integrity.Parse(value)
	switch {
	case errors.Is(err, integrity.ErrForeign):
	case err != nil:
		return err
	case s.Run == a.run:
		a.meter.Done(worker, s.Time, s.Time, now, 1, int64(len(value)))
		a.count.Add(1)
	}
	return nil
}

// Count returns the number of the run's records that have arrived. It requires a meter.
func (a *Arrivals) Count() int64 { return a.count.Load() }

// Report closes the checker. No Visit call may be in progress.
func (a *Arrivals) Report(m *integrity.Manifest) integrity.Report { return a.checker.Report(m) }

// windowContext ends with ctx or with the window.
func windowContext(ctx context.Context, w Window) (context.Context, context.CancelFunc) {
	return context.WithDeadline(ctx, pace.Wall(max(w.End, pace.Now())))
}
