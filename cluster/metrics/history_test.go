package metrics

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kserver/cluster/replica"
	"kserver/internal/histogram"
	"kserver/protocol/operations"
)

// A history keeps one hour and no more, and never changes what it has returned.
func TestHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var h History
		h.Start(7, func() Counters { // 1,000 bytes a second, each write within 16 µs
			seconds := int64(time.Since(began).Seconds())
			var writes histogram.Histogram
			for range seconds {
				writes.Observe(10 * time.Microsecond)
			}
			c := Counters{BytesIn: 1000 * seconds, CPU: time.Since(began) / 2, Connections: seconds}
			c.Produce.Add(&writes)
			return c
		})
		defer h.Close()
		time.Sleep(11 * time.Second)
		early := h.Read()
		time.Sleep(2 * time.Hour)
		if early.Broker != 7 || !slices.Equal(early.BytesIn, operations.Series{1000, 1000}) || early.Cores[1] != 0.5 ||
			!slices.Equal(early.Connections, operations.Series{5, 10}) || early.SyncP99[1] != operations.NoSample ||
			early.ProduceP99[1] < 15e-6 || early.ProduceP99[1] > 16e-6 {
			t.Errorf("after two intervals: %+v", early)
		}
		if late := h.Read().Connections; len(late) != 720 || late[0] != 3615 || late[719] != 7210 {
			t.Errorf("after two hours: %v", late)
		}
	})
}

func TestHistoryFillsAGap(t *testing.T) {
	var h History
	began := time.Now()
	h.current.Store(&operations.History{End: began})
	h.add(&Counters{}, &Counters{Records: 30}, began.Add(3*operations.HistoryInterval))
	if got := h.Read().Records; !slices.Equal(got, operations.Series{2, 2, 2}) {
		t.Errorf("%v", got)
	}
}

// A topic has a history from its first traffic until it has been idle for an hour.
func TestTopicHistory(t *testing.T) {
	var h History
	now, last := time.Now(), &Counters{}
	h.current.Store(&operations.History{End: now})
	sample := func(in int64, intervals time.Duration) {
		next := &Counters{Topics: map[string]replica.Traffic{"t": {BytesIn: in, BytesOut: 2 * in}}}
		now = now.Add(intervals * operations.HistoryInterval)
		h.add(last, next, now)
		last = next
	}
	sample(0, 1)
	sample(50, 1)
	got := h.ReadTopic("t")
	if !slices.Equal(got.BytesIn, operations.Series{0, 10}) || !slices.Equal(got.BytesOut, operations.Series{0, 20}) {
		t.Errorf("%+v", got)
	}
	if sample(50, 720); len(*h.topics.Load()) > 0 || len(h.ReadTopic("t").BytesIn) != 720 {
		t.Errorf("after an idle hour: %v", *h.topics.Load())
	}
}
