package console

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"kserver/internal/lag"
)

// laggingNode has a group with one minute of lag.
type laggingNode struct{ Node }

func (laggingNode) GroupLag(_ context.Context, f func(*lag.GroupLag)) error {
	f(&lag.GroupLag{Group: lag.Group{Name: "billing"}, Lags: []lag.Lag{{Records: 10, Behind: time.Minute}}})
	return nil
}

// TestLagHistory checks that the console keeps one hour of history and no more.
func TestLagHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newLagHistory(laggingNode{}, slog.New(slog.DiscardHandler))
		defer h.close()
		time.Sleep(time.Minute + time.Second)
		synctest.Wait()
		if p := h.plot("billing"); p == nil || p.Lines[0].Now != "1 min" || p.Span != "5 min" ||
			p.Times[2].Sub(p.Times[0]) != 5*time.Minute || time.Since(p.Times[2]) != time.Second {
			t.Errorf("the lag of a group is %+v", p)
		}
		if p := h.plot("nobody"); p != nil {
			t.Errorf("the lag of no group is %+v", p)
		}
		time.Sleep(2 * time.Hour)
		synctest.Wait()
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
