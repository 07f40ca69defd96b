// Package parallel divides the work on a slice among goroutines.
package parallel

import (
	"sync"
	"sync/atomic"
)

// Each calls f for every item, and returns when all calls have returned. It divides the items evenly
// among at most threads goroutines, one of which is the caller's. With one thread it calls f in order,
// and does not allocate.
func Each[T any](threads int, items []T, f func(*T)) {
	if threads = min(threads, len(items)); threads <= 1 {
		each(items, f)
		return
	}
	var wg sync.WaitGroup
	for i := 1; i < threads; i++ {
		share := items[i*len(items)/threads : (i+1)*len(items)/threads]
		wg.Go(func() { each(share, f) })
	}
	each(items[:len(items)/threads], f)
	wg.Wait()
}

func each[T any](items []T, f func(*T)) {
	for i := range items {
		f(&items[i])
	}
}

// Try is Each for calls that wait for a disk and may fail. Each goroutine takes the next item when it is free. Try returns the
// first error, after which no further call begins.
func Try[T any](threads int, items []T, f func(*T) error) error {
	var (
		next   atomic.Int64
		failed atomic.Pointer[error]
		wg     sync.WaitGroup
	)
	work := func() {
		for i := next.Add(1) - 1; i < int64(len(items)) && failed.Load() == nil; i = next.Add(1) - 1 {
			if err := f(&items[i]); err != nil {
				failed.CompareAndSwap(nil, new(err))
			}
		}
	}
	for range min(threads, len(items)) - 1 {
		wg.Go(work)
	}
	work()
	wg.Wait()
	if err := failed.Load(); err != nil {
		return *err
	}
	return nil
}
