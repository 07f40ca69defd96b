package handlers

import "sync"

// This file implements the wait of a delayed fetch. A partition with new data signals the fetch with
// its index. The fetch keeps a running total of the available bytes, so each signal examines only one
// partition, no matter how many are watched. A fetch session watches its partitions itself and reports
// the bytes to the fetch.
//
//	handle01Fetch -> wait -> Signal, Counted ... -> complete -> (loop) finish
//	                      \-> deadline, connection closed

// waitingBytes counts the bytes available to a waiting fetch.
type waitingBytes struct {
	mu    sync.Mutex
	parts []int64 // available bytes by partition; unused with a session
	total int64
}

// wait parks the fetch until min_bytes are available or maxWait has passed. Loop only.
func (f *delayedFetch) wait() {
	f.r.Async()
	f.r.Await(f.maxWait, f.due, f.late)
	f.r.WaitIn(f)
	f.watched = true
	f.r.Metrics.waitingFetches(+1)
	switch {
	case f.files.cut(): // the records that it cannot read would wake it at once
	case f.ctx.InSession():
		f.ctx.Wait(f, f.parts)
	case len(f.parts) <= fetchWatched:
		f.watch()
	}
}

// watch registers the fetch with its partitions, so that new records wake it.
func (f *delayedFetch) watch() {
	f.waiting.parts = resized(f.waiting.parts, len(f.parts))
	for i, p := range f.parts {
		if p == nil {
			continue
		}
		p.Watch(f.head.Isolation, f, int32(i))
		// Catch records that were appended between the read and Watch.
		if f.Signal(int32(i)) {
			return
		}
	}
}

// CompleteNow implements Waiting and also runs at the deadline. It responds with the records that are
// available.
func (f *delayedFetch) CompleteNow() {
	if f.delayed.Complete() {
		f.finish()
	}
}

// Cancel implements Waiting.
func (f *delayedFetch) Cancel() {
	if f.delayed.Complete() {
		f.unwatch()
		f.r.NoResponse()
	}
}

// Signal implements purgatory.Watcher: it recounts a partition's available bytes. The wait ends when
// there are enough bytes, on an error, or if the fetch offset is in an older segment, which will not
// grow. Any goroutine.
func (f *delayedFetch) Signal(token int32) (done bool) {
	if f.delayed.Completed() {
		return true
	}
	bytes, older, err := f.parts[token].Available(&f.ctx.Partitions[token].FetchRequest)
	w := &f.waiting
	w.mu.Lock()
	more := bytes - w.parts[token]
	w.parts[token] = bytes
	w.mu.Unlock()
	return f.Counted(more, older || err != nil)
}

// Counted implements replica.Waiter. Any goroutine.
func (f *delayedFetch) Counted(more int64, over bool) (done bool) {
	w := &f.waiting
	w.mu.Lock()
	w.total += more
	over = over || w.total >= f.minBytes
	w.mu.Unlock()
	if over && f.delayed.Complete() {
		f.r.Due()
	}
	return f.delayed.Completed()
}

// unwatch unregisters the fetch from its partitions. When it returns, no signal is in progress. Loop only.
func (f *delayedFetch) unwatch() {
	if !f.watched {
		return
	}
	f.watched = false
	f.r.Metrics.waitingFetches(-1)
	if f.ctx.InSession() {
		f.ctx.Unwait(f)
		return
	}
	for i, p := range f.parts {
		if p != nil {
			p.Forget(f.head.Isolation, f, int32(i))
		}
	}
}
