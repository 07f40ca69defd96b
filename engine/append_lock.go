package engine

import (
	"sync"
	"sync/atomic"
)

// appendLock is a mutex that spins before it blocks, for contention between event loops.
//
// An event loop is locked to its OS thread. Go parks and wakes such a goroutine through other threads,
// which takes longer than the write it waits for and delays all its connections. sync.Mutex spins far
// too briefly to outlast a write.
type appendLock struct {
	sync.Mutex
	spinning atomic.Bool
}

// appendSpins is how often spin retries the lock: for tens of microseconds, about the duration of a 16
// KiB write. With two loops writing such batches to the page cache, spinning gave 1.0 to 1.2 times the
// throughput at half the p99 latency.
const appendSpins = 50_000

// lockSoon is Lock for callers that expect the holder to be another append. Only one waiter spins at a
// time; more would waste CPU.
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
