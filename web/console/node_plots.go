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

// nodePlots are the figures of this node over the last hour. The first ones stand on the overview.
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
		draw("traffic", "Records in bytes", bytesPerSecond,
			line("written", of(func(s sample) float64 { return s.bytesIn })), line("read", of(func(s sample) float64 { return s.bytesOut }))),
		draw("latency", "Time until a write is acknowledged", seconds,
			line("half of them within", of(func(s sample) float64 { return s.produce50 })), line("99 % within", of(func(s sample) float64 { return s.produce99 }))),
		draw("rates", "Records and requests", perSecond,
			line("records written", of(func(s sample) float64 { return s.records })), line("requests", of(func(s sample) float64 { return s.requests }))),
		draw("commits", "Time to put records on stable storage", seconds, line("99 % within", of(func(s sample) float64 { return s.commit99 }))),
		draw("processor", "Processors in use", amount, line("in use", of(func(s sample) float64 { return s.processor }))),
		draw("memory", "Memory of the process", bytesInAll, line("in use", of(func(s sample) float64 { return s.memory }))),
		draw("connections", "Open connections", amount, line("open", of(func(s sample) float64 { return s.connections }))),
	}
}

// lagPlot is how far a group was behind, nil if this node does not know.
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
	return newPlot("lag", "Behind, in time", seconds, end, lagEvery, line("behind", valuesOf(all, func(s lagSample) float64 {
		if s.seconds < 0 {
			return math.NaN()
		}
		return float64(s.seconds)
	})))
}

// current returns the newest figures of this node, false if there are none.
func (h *history) current() (f Figures, at time.Time, ok bool) {
	if h == nil {
		return f, at, false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last, h.at, true
}
