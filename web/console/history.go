package console

import (
	"context"
	"log/slog"
	"math"
	"sync"
	"time"

	"kserver/internal/histogram"
	"kserver/internal/lag"
	"kserver/web"
)

// Node tells what only the process of a broker knows. Its methods may be called from any goroutine.
type Node interface {
	Figures() Figures
	// GroupLag computes the lag of the groups that this broker coordinates.
	GroupLag(ctx context.Context) (lag.Report, error)
}

// Figures are counters of a broker. The first ones only grow.
type Figures struct {
	ID                 int32 // of the broker
	BytesIn, BytesOut  int64 // of record batches
	Records            int64 // written
	Requests           int64
	Processor          time.Duration      // used by the process
	Produce            histogram.Snapshot // from the arrival of a request to its answer
	Commits            histogram.Snapshot // how long it took to put what was written on stable storage
	Connections        int64
	Memory             int64     // of the process, in bytes
	Saturated          []string  // resources that clients wait for
	UnderMinISR        int       // partitions led here that take no records with acks=all
	CertificatesExpire time.Time // the first one of this node; zero without any
}

const (
	// sampleEvery is the time between two samples, historyLength how far they reach back.
	sampleEvery   = 5 * time.Second
	historyLength = time.Hour
	samples       = int(historyLength / sampleEvery)
	// lagEvery is the time between two looks at the lag of groups.
	lagEvery   = 30 * time.Second
	lagSamples = int(historyLength / lagEvery)
	// maxLagHistories bounds the groups whose lag is remembered.
	maxLagHistories = 2000
)

// sample is what happened between two looks at the node. Rates are per second.
type sample struct {
	bytesIn, bytesOut, records, requests float64
	processor                            float64 // processors in use
	produce50, produce99, commit99       float64 // seconds; NaN without any
	connections, memory                  float64
}

// history remembers the last hour of this node. A nil history knows nothing.
type history struct {
	node   Node
	logger *slog.Logger
	stop   context.CancelFunc
	done   sync.WaitGroup

	mu      sync.Mutex
	last    Figures
	at      time.Time
	samples ring[sample]
	lags    map[string]*ring[lagSample]
	lagAt   time.Time // of the newest lagSample
}

// lagSample is how far a group was behind.
type lagSample struct{ records, seconds float32 }

// newHistory begins to look at a node; nil is none.
func newHistory(node Node, logger *slog.Logger) *history {
	if node == nil {
		return nil
	}
	ctx, stop := context.WithCancel(context.Background())
	h := &history{node: node, logger: logger, stop: stop, samples: newRing[sample](samples), lags: make(map[string]*ring[lagSample])}
	h.look(time.Now())
	h.done.Go(func() { repeat(ctx, sampleEvery, h.look) })
	h.done.Go(func() { repeat(ctx, lagEvery, func(now time.Time) { h.lookAtGroups(ctx, now) }) })
	return h
}

func repeat(ctx context.Context, every time.Duration, do func(now time.Time)) {
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	for {
		select {
		case now := <-ticker.C:
			do(now)
		case <-ctx.Done():
			return
		}
	}
}

func (h *history) close() {
	if h != nil {
		h.stop()
		h.done.Wait()
	}
}

// look takes a sample.
func (h *history) look(now time.Time) {
	next := h.node.Figures()
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.at.IsZero() {
		h.samples.add(newSample(&h.last, &next, now.Sub(h.at)))
	}
	h.last, h.at = next, now
}

func newSample(last, next *Figures, took time.Duration) sample {
	rate := func(before, after int64) float64 { return float64(after-before) / took.Seconds() }
	produce, commits := next.Produce.Since(&last.Produce), next.Commits.Since(&last.Commits)
	return sample{
		bytesIn: rate(last.BytesIn, next.BytesIn), bytesOut: rate(last.BytesOut, next.BytesOut), records: rate(last.Records, next.Records),
		requests: rate(last.Requests, next.Requests), processor: rate(int64(last.Processor), int64(next.Processor)) / float64(time.Second),
		produce50: within(&produce, 0.5), produce99: within(&produce, 0.99), commit99: within(&commits, 0.99),
		connections: float64(next.Connections), memory: float64(next.Memory),
	}
}

// within is the time in seconds that a share of durations took at most, NaN without any.
func within(times *histogram.Snapshot, share float64) float64 {
	d, ok := times.Quantile(share)
	if !ok {
		return math.NaN()
	}
	return d.Seconds()
}

// lookAtGroups remembers how far each group is behind.
func (h *history) lookAtGroups(ctx context.Context, now time.Time) {
	ctx, cancel := context.WithTimeout(ctx, web.LoadTimeout)
	defer cancel()
	report, err := h.node.GroupLag(ctx)
	if err != nil {
		h.logger.Debug("the console does not know how far all groups are behind", "err", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for name := range h.lags {
		if _, ok := report.Groups[name]; !ok {
			delete(h.lags, name)
		}
	}
	for name, lags := range report.Groups {
		r := h.lags[name]
		if r == nil {
			if len(h.lags) >= maxLagHistories {
				continue
			}
			r = new(newRing[lagSample](lagSamples))
			h.lags[name] = r
		}
		sum := lag.Sum(lags)
		r.add(lagSample{float32(sum.Records), float32(sum.Behind.Seconds())})
	}
	h.lagAt = now
}

// ring keeps the newest values.
type ring[T any] struct {
	values []T
	next   int // where the next value goes, once all places are taken
	size   int
}

func newRing[T any](size int) ring[T] { return ring[T]{size: size} }

func (r *ring[T]) add(value T) {
	if len(r.values) < r.size {
		r.values = append(r.values, value)
		return
	}
	r.values[r.next] = value
	r.next = (r.next + 1) % r.size
}

// all returns the values, the oldest first.
func (r *ring[T]) all() []T {
	return append(append(make([]T, 0, len(r.values)), r.values[r.next:]...), r.values[:r.next]...)
}
