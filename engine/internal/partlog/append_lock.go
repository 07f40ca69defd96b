package partlog

import (
	"runtime"
	"sync"
	"sync/atomic"
)

// appendLock is a mutex that tells two kinds of holders apart. One that takes it with Lock may wait for the
// disk meanwhile. A brief holder only uses memory and the page cache. An event loop can therefore wait for its
// turn among brief holders, and leave the work to a worker when there is a holder of the other kind.
//
// A sync.RWMutex in front of the mutex would do the same, but makes every log 64 bytes larger.
type appendLock struct {
	mu    sync.Mutex
	users atomic.Int32 // a sum of the following
}

const (
	oneTrying = 1       // a caller of TryLockBriefly that waits for mu
	slowHolds = 1 << 14 // the holder has called Lock
	oneSlow   = 1 << 15 // a caller of Lock that holds mu, or waits for it
)

func (a *appendLock) Lock() {
	a.users.Add(oneSlow)
	for a.mu.Lock(); a.users.Load()%slowHolds > 0; a.mu.Lock() { // they go first, and no more join them
		a.mu.Unlock()
		runtime.Gosched()
	}
	a.users.Add(slowHolds)
}

// LockBriefly takes the lock for a holder that does not wait for the disk.
func (a *appendLock) LockBriefly() { a.mu.Lock() }

// TryLockBriefly is LockBriefly, but fails if a caller of Lock holds the lock or waits for it.
func (a *appendLock) TryLockBriefly() bool {
	for users := a.users.Load(); users < slowHolds-1; users = a.users.Load() {
		if a.users.CompareAndSwap(users, users+oneTrying) {
			a.mu.Lock()
			a.users.Add(-oneTrying)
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

// brief tells the holder whether it must not wait for the disk.
func (a *appendLock) brief() bool { return a.users.Load()&slowHolds == 0 }

// Unlock releases the lock for either kind of holder.
func (a *appendLock) Unlock() {
	if !a.brief() {
		a.users.Add(-oneSlow - slowHolds)
	}
	a.mu.Unlock()
}
