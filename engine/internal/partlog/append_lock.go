package partlog

import (
	"runtime"
	"sync"
	"sync/atomic"

	"kserver/engine/internal/place"
)

// appendLock is a mutex with two kinds of holders. A slow holder may wait for the disk, and a fast holder uses only memory and the
// page cache. So an event loop can wait for fast holders, and leaves its work to a worker if there is a slow one.
//
// A sync.RWMutex in front of the mutex would do the same, but makes every log 64 bytes larger.
type appendLock struct {
	mu    sync.Mutex
	users atomic.Int32 // a sum of the following
}

const (
	oneLoop   = 1       // an event loop waits for mu
	slowHolds = 1 << 14 // the holder is slow
	oneSlow   = 1 << 15 // a caller of Lock holds mu, or waits for it
)

// Lock makes a worker a slow holder.
func (a *appendLock) Lock() {
	a.users.Add(oneSlow)
	for a.mu.Lock(); a.users.Load()%slowHolds > 0; a.mu.Lock() { // the waiting loops go first, and no more join them
		a.mu.Unlock()
		runtime.Gosched()
	}
	a.users.Add(slowHolds)
}

// LockFast makes the caller a fast holder. On a loop, it fails if a slow holder has the lock or waits for it.
func (a *appendLock) LockFast(here place.Place) bool {
	if here.MayWait() {
		a.mu.Lock()
		return true
	}
	for users := a.users.Load(); users < slowHolds-1; users = a.users.Load() {
		if a.users.CompareAndSwap(users, users+oneLoop) {
			a.mu.Lock()
			a.users.Add(-oneLoop)
			return true
		}
	}
	return false
}

// wasFree reports, without waiting, whether the lock had no holder.
func (a *appendLock) wasFree() bool {
	free := a.mu.TryLock()
	if free {
		a.mu.Unlock()
	}
	return free
}

// Unlock releases the lock for either kind of holder.
func (a *appendLock) Unlock() {
	if a.users.Load()&slowHolds != 0 {
		a.users.Add(-oneSlow - slowHolds)
	}
	a.mu.Unlock()
}
