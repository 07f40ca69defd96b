package console

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kserver/internal/histogram"
	"kserver/internal/lag"
)

// steadyNode writes 1,000 bytes a second, each write within 16 us, and has a group with one minute of lag.
type steadyNode struct {
	began time.Time
	looks atomic.Int64
}

func (n *steadyNode) Stats() Stats {
	seconds := int64(time.Since(n.began).Seconds())
	var writes histogram.Histogram
	for range seconds {
		writes.Observe(10 * time.Microsecond)
	}
	f := Stats{ID: 7, BytesIn: 1000 * seconds, Connections: 3}
	f.Produce.Add(&writes)
	return f
}

func (n *steadyNode) GroupLag(context.Context) (lag.Report, error) {
	n.looks.Add(1)
	return lag.Report{Groups: map[string][]lag.Lag{"billing": {{Records: 10, Behind: time.Minute}}}}, nil
}

// TestHistory checks that the console keeps one hour of history and no more.
func TestHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &steadyNode{began: time.Now()}
		h := newHistory(node, slog.New(slog.DiscardHandler))
		defer h.close()
		time.Sleep(time.Minute + time.Second)
		synctest.Wait()
		plots := h.nodePlots()
		written, latency := plots[0].Lines[0], plots[1].Lines[1]
		if written.Now != "1000 B/s" || written.Highest != "1000 B/s" || len(written.values) != 12 || plots[0].Begin != "5 min ago" {
			t.Errorf("after a minute: %+v", plots[0])
		}
		if latency.Now != "16 µs" {
			t.Errorf("99 %% of writes are said to take %s", latency.Now)
		}
		if p := h.lagPlot("billing"); p == nil || p.Lines[0].Now != "1 min" {
			t.Errorf("the lag of a group is %+v", p)
		}
		if p := h.lagPlot("nobody"); p != nil {
			t.Errorf("the lag of no group is %+v", p)
		}
		time.Sleep(2 * time.Hour)
		synctest.Wait()
		if all := h.samples.all(); len(all) != samples {
			t.Errorf("%d samples are kept, want %d", len(all), samples)
		}
		if all := h.lags["billing"].all(); len(all) != lagSamples {
			t.Errorf("%d looks at groups are kept, want %d", len(all), lagSamples)
		}
	})
}

// TestRing checks that the ring keeps the newest values, in order.
func TestRing(t *testing.T) {
	r := newRing[int](3)
	for i := range 5 {
		r.add(i)
	}
	if all := r.all(); len(all) != 3 || all[0] != 2 || all[2] != 4 {
		t.Errorf("%d", all)
	}
}
