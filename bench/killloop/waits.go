package main

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// waits measures the write pauses that producers see during a fault. The producers send to every
// partition continuously.
type waits struct {
	// gaps holds, for each partition, the longest time without any acknowledgement.
	gaps []time.Duration
	last []time.Time // the last acknowledgement
	// longest is the longest time from a record to its acknowledgement. It is more than the gap when a producer found the
	// new leader later than others.
	longest time.Duration

	// since is when the fault was fully injected, and zero before that. A partition has resumed
	// when a record sent later is acknowledged.
	since   time.Time
	resumed []bool
	over    chan struct{} // closed when all have resumed
}

// watch starts a measurement, and resumed ends it. Only one measurement may run at a time.
func (l *load) watch(partitions int) *waits {
	w := &waits{
		gaps: make([]time.Duration, partitions), last: slices.Repeat([]time.Time{time.Now()}, partitions),
		resumed: make([]bool, partitions), over: make(chan struct{}),
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waits = w
	return w
}

// acked notes an acknowledgement. The caller holds the lock of the load.
func (w *waits) acked(partition int32, sent, now time.Time) {
	w.gaps[partition] = max(w.gaps[partition], now.Sub(w.last[partition]))
	w.last[partition] = now
	w.longest = max(w.longest, now.Sub(sent))
	if w.resumed[partition] || w.since.IsZero() || sent.Before(w.since) {
		return
	}
	if w.resumed[partition] = true; !slices.Contains(w.resumed, false) {
		close(w.over)
	}
}

// resumed ends the measurement when every partition has accepted a record that was sent after this call.
func (l *load) resumed(ctx context.Context, w *waits, timeout time.Duration) error {
	l.mu.Lock()
	w.since = time.Now()
	l.mu.Unlock()
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	var err error
	select {
	case <-w.over:
	case <-ctx.Done():
		err = ctx.Err()
	case <-timer.C:
		err = fmt.Errorf("after %v, writes have not resumed on all partitions", timeout)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waits = nil
	if err != nil {
		err = fmt.Errorf("%w; partitions that accept writes: %v", err, w.resumed)
	}
	return err
}
