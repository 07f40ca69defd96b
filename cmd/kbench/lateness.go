package main

import (
	"context"
	"time"

	"kserver/cmd/kbench/internal/latency"
	"kserver/cmd/kbench/internal/load"
	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/internal/report"
)

// latenessInterval is the time between two wake-ups of watchLateness.
const latenessInterval = 5 * time.Millisecond

// watchLateness measures how late this process runs during the measured window. A thread that never waits for the cluster follows a
// fixed schedule, as a producer does. So a pause, a CPU quota or a busy machine shows in it as much as in the latencies of the records.
// The result of stop is nil if the run has ended before the window.
func watchLateness(w load.Window) (stop func() *report.Lateness) {
	ctx, cancel := context.WithCancel(context.Background())
	late, done := latency.NewSet(1), make(chan struct{})
	go func() {
		defer close(done)
		clock := pace.LockThread()
		defer clock.Release()
		pacer := pace.New(pace.Schedule{Start: w.From, Interval: float64(latenessInterval)}, clock)
		for due, ok := pacer.Wait(ctx, w.End); ok; due, ok = pacer.Wait(ctx, w.End) {
			late[0].Record(time.Duration(clock.Now()-due), 1)
		}
		// After a pause, the run may end before this thread has caught up with its schedule.
		for now := clock.Now(); pacer.Left(min(now, w.End)) > 0; {
			due, _ := pacer.Wait(context.Background(), now+1)
			late[0].Record(time.Duration(now-due), 1)
		}
	}()
	return func() *report.Lateness {
		cancel()
		<-done
		all := late.Total()
		if all.Count == 0 {
			return nil
		}
		return &report.Lateness{P99: all.P99, Max: all.Max}
	}
}
