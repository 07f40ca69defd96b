package console

import (
	"math"
	"time"
)

// valuesOf returns one value of each sample.
func valuesOf[T any](all []T, value func(T) float64) []float64 {
	values := make([]float64, len(all))
	for i, s := range all {
		values[i] = value(s)
	}
	return values
}

// nodePlots returns the charts of this node's last hour. The overview shows the first two.
func (h *history) nodePlots() []*plot {
	if h == nil {
		return nil
	}
	h.mu.Lock()
	all, end := h.samples.all(), h.at
	h.mu.Unlock()
	of := func(value func(s sample) float64) []float64 { return valuesOf(all, value) }
	draw := func(id, title string, unit unit, lines ...plotLine) *plot {
		return newPlot(id, title, unit, end, sampleEvery, lines...)
	}
	return []*plot{
		draw("traffic", "Throughput", bytesPerSecond,
			line("produced", of(func(s sample) float64 { return s.bytesIn })),
			line("consumed", of(func(s sample) float64 { return s.bytesOut }))),
		draw("latency", "Produce latency", seconds,
			line("p50", of(func(s sample) float64 { return s.produce50 })), line("p99", of(func(s sample) float64 { return s.produce99 }))),
		draw("rates", "Records and requests", perSecond,
			line("records produced", of(func(s sample) float64 { return s.records })),
			line("requests", of(func(s sample) float64 { return s.requests }))),
		draw("commits", "Disk sync latency", seconds, line("p99", of(func(s sample) float64 { return s.commit99 }))),
		draw("processor", "CPU cores", amount, line("in use", of(func(s sample) float64 { return s.processor }))),
		draw("memory", "Process memory", totalBytes, line("in use", of(func(s sample) float64 { return s.memory }))),
		draw("connections", "Open connections", amount, line("open", of(func(s sample) float64 { return s.connections }))),
	}
}

// lagPlot returns the chart of a group's lag, or nil if this node has no history of the group.
func (h *history) lagPlot(group string) *plot {
	if h == nil {
		return nil
	}
	h.mu.Lock()
	r := h.lags[group]
	if r == nil {
		h.mu.Unlock()
		return nil
	}
	all, end := r.all(), h.lagAt
	h.mu.Unlock()
	return newPlot("lag", "Lag (time)", seconds, end, lagEvery, line("lag", valuesOf(all, func(s lagSample) float64 {
		if s.seconds < 0 {
			return math.NaN()
		}
		return float64(s.seconds)
	})))
}

// current returns the latest stats of this node, or false if there are none.
func (h *history) current() (f Stats, at time.Time, ok bool) {
	if h == nil {
		return f, at, false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last, h.at, true
}
