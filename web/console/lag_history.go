package console

import (
	"context"
	"log/slog"
	"math"
	"sync"
	"time"

	"kserver/internal/lag"
	"kserver/protocol/operations"
	"kserver/web"
)

const (
	// lagEvery is the sampling interval of consumer lag.
	lagEvery   = 30 * time.Second
	lagSamples = int(operations.HistoryLength / lagEvery)
	// maxLagHistories limits the number of groups whose lag is recorded.
	maxLagHistories = 2000
)

// lagHistory records the last hour of the lag of the groups that this broker coordinates. A nil
// lagHistory is empty.
type lagHistory struct {
	node   Node
	logger *slog.Logger
	stop   context.CancelFunc
	done   sync.WaitGroup

	mu    sync.Mutex
	lags  map[string]*ring[float32] // in seconds; negative if unknown
	lagAt time.Time                 // of the newest sample
}

// newLagHistory starts sampling a node. It returns nil if node is nil.
func newLagHistory(node Node, logger *slog.Logger) *lagHistory {
	if node == nil {
		return nil
	}
	ctx, stop := context.WithCancel(context.Background())
	h := &lagHistory{node: node, logger: logger, stop: stop, lags: make(map[string]*ring[float32])}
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

func (h *lagHistory) close() {
	if h != nil {
		h.stop()
		h.done.Wait()
	}
}

// plot returns the chart of a group's lag, or nil if this node has no history of the group.
func (h *lagHistory) plot(group string) *plot {
	if h == nil {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	r := h.lags[group]
	if r == nil {
		return nil
	}
	var values []float64
	for _, behind := range r.all() {
		if behind < 0 {
			behind = float32(math.NaN())
		}
		values = append(values, float64(behind))
	}
	return newPlot("lag", "Lag (time)", seconds, h.lagAt, lagEvery, line("lag", values))
}

// sampleLag records the lag of each group.
func (h *lagHistory) sampleLag(ctx context.Context, now time.Time) {
	ctx, cancel := context.WithTimeout(ctx, web.LoadTimeout)
	defer cancel()
	ages := make(map[string]time.Duration)
	err := h.node.GroupLag(ctx, func(g *lag.GroupLag) {
		if len(ages) < maxLagHistories {
			ages[g.Name] = new(lag.Sum(g.Lags)).Age()
		}
	})
	if err != nil {
		h.logger.Debug("console cannot compute the lag of all groups", "err", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for name := range h.lags {
		if _, ok := ages[name]; !ok {
			delete(h.lags, name)
		}
	}
	for name, age := range ages {
		r := h.lags[name]
		if r == nil {
			r = new(newRing[float32](lagSamples))
			h.lags[name] = r
		}
		r.add(float32(age.Seconds()))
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
