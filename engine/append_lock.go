package engine

import (
	"sync"
	"sync/atomic"
)

// appendLock is a mutex at which event loops meet.
//
// A loop is locked to its thread. Go puts it to sleep and wakes it by way of other threads, which takes longer than the write
// that it waits for, and all its connections wait with it. Go's own spinning is over long before such a write is.
type appendLock struct {
	sync.Mutex
	spinning atomic.Bool
}

// appendSpins is how often a taken lock is tried: for tens of microseconds, as long as a write of 16 KiB takes. With two
// loops that write such batches to the page cache, that gave 1.0 to 1.2 times the rate at half the p99.
const appendSpins = 50_000

// lockSoon is Lock for those who expect the holder to be another append. One of them spins for a while; more would burn
// processors in a queue.
func (l *appendLock) lockSoon() {
	if !l.TryLock() && !l.spin() {
		l.Lock()
	}
}

// spin reports whether it has got the lock.
func (l *appendLock) spin() bool {
	if l.spinning.Swap(true) {
		return false
	}
	defer l.spinning.Store(false)
	for range appendSpins {
		if l.TryLock() {
			return true
		}
	}
	return false
}
