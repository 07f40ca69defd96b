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

// Node provides data that only the broker's process has. Its methods must be safe for concurrent use.
type Node interface {
	Stats() Stats
	// GroupLag computes the lag of the groups that this broker coordinates.
	GroupLag(ctx context.Context) (lag.Report, error)
}

// Stats is a snapshot of a broker's metrics. The fields from BytesIn to Commits are cumulative.
type Stats struct {
	ID                 int32 // of the broker
	BytesIn, BytesOut  int64 // of record batches
	Records            int64 // records produced
	Requests           int64
	Processor          time.Duration      // CPU time of the process
	Produce            histogram.Snapshot // latency of produce requests
	Commits            histogram.Snapshot // latency of group commits (write and sync)
	Connections        int64
	Memory             int64     // of the process, in bytes
	Saturated          []string  // resources that clients wait for
	UnderMinISR        int       // partitions led by this broker that reject acks=all
	CertificatesExpire time.Time // earliest expiry of this node's certificates; zero if it has none
}

const (
	// sampleEvery is the sampling interval, and historyLength is how long samples are kept.
	sampleEvery   = 5 * time.Second
	historyLength = time.Hour
	samples       = int(historyLength / sampleEvery)
	// lagEvery is the sampling interval of consumer lag.
	lagEvery   = 30 * time.Second
	lagSamples = int(historyLength / lagEvery)
	// maxLagHistories limits the number of groups whose lag is recorded.
	maxLagHistories = 2000
)

// sample holds the metrics of one sampling interval. Rates are per second.
type sample struct {
	bytesIn, bytesOut, records, requests float64
	processor                            float64 // CPU cores in use
	produce50, produce99, commit99       float64 // seconds; NaN if nothing was measured
	connections, memory                  float64
}

// history records the last hour of this node's metrics. A nil history is empty.
type history struct {
	node   Node
	logger *slog.Logger
	stop   context.CancelFunc
	done   sync.WaitGroup

	mu      sync.Mutex
	last    Stats
	at      time.Time
	samples ring[sample]
	lags    map[string]*ring[lagSample]
	lagAt   time.Time // of the newest lagSample
}

// lagSample is a group's lag at one time.
type lagSample struct{ records, seconds float32 }

// newHistory starts sampling a node. It returns nil if node is nil.
func newHistory(node Node, logger *slog.Logger) *history {
	if node == nil {
		return nil
	}
	ctx, stop := context.WithCancel(context.Background())
	h := &history{node: node, logger: logger, stop: stop, samples: newRing[sample](samples), lags: make(map[string]*ring[lagSample])}
	h.sampleStats(time.Now())
	h.done.Go(func() { repeat(ctx, sampleEvery, h.sampleStats) })
	h.done.Go(func() { repeat(ctx, lagEvery, func(now time.Time) { h.sampleLag(ctx, now) }) })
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

// sampleStats takes a sample of the node's metrics.
func (h *history) sampleStats(now time.Time) {
	next := h.node.Stats()
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.at.IsZero() {
		h.samples.add(newSample(&h.last, &next, now.Sub(h.at)))
	}
	h.last, h.at = next, now
}

func newSample(last, next *Stats, took time.Duration) sample {
	rate := func(before, after int64) float64 { return float64(after-before) / took.Seconds() }
	produce, commits := next.Produce.Since(&last.Produce), next.Commits.Since(&last.Commits)
	return sample{
		bytesIn: rate(last.BytesIn, next.BytesIn), bytesOut: rate(last.BytesOut, next.BytesOut), records: rate(last.Records, next.Records),
		requests: rate(last.Requests, next.Requests), processor: rate(int64(last.Processor), int64(next.Processor)) / float64(time.Second),
		produce50: quantile(&produce, 0.5), produce99: quantile(&produce, 0.99), commit99: quantile(&commits, 0.99),
		connections: float64(next.Connections), memory: float64(next.Memory),
	}
}

// quantile returns a quantile of a histogram in seconds, or NaN if the histogram is empty.
func quantile(times *histogram.Snapshot, share float64) float64 {
	d, ok := times.Quantile(share)
	if !ok {
		return math.NaN()
	}
	return d.Seconds()
}

// sampleLag records the lag of each group.
func (h *history) sampleLag(ctx context.Context, now time.Time) {
	ctx, cancel := context.WithTimeout(ctx, web.LoadTimeout)
	defer cancel()
	report, err := h.node.GroupLag(ctx)
	if err != nil {
		h.logger.Debug("console cannot compute the lag of all groups", "err", err)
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
	next   int // index of the next value to overwrite, once the ring is full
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
