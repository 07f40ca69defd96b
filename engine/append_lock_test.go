package engine

import (
	"runtime"
	"sync"
	"testing"
)

// One holds the lock at a time, whether it came at once, by spinning or after a sleep.
func TestAppendLockExcludes(t *testing.T) {
	const writers, appends = 4, 2000
	var l appendLock
	var wg sync.WaitGroup
	count := 0
	for range writers {
		wg.Go(func() {
			for i := range appends {
				l.lockSoon()
				before := count
				if i%100 == 0 {
					runtime.Gosched()
				}
				count = before + 1
				l.Unlock()
			}
		})
	}
	wg.Wait()
	if count != writers*appends {
		t.Errorf("%d of %d appends were counted", count, writers*appends)
	}
}

// Spinning ends although the lock stays taken, and the next one may spin again.
func TestAppendLockSpinsForAWhileOnly(t *testing.T) {
	var l appendLock
	l.Lock()
	if l.spin() {
		t.Fatal("got a lock that is held")
	}
	l.Unlock()
	if !l.spin() {
		t.Fatal("did not get a free lock")
	}
	l.Unlock()
	l.spinning.Store(true)
	if l.spin() {
		t.Error("two spin at a time")
	}
}
