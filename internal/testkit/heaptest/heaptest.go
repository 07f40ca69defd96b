// Package heaptest measures the heap for tests of memory use.
package heaptest

import "runtime"

// InUse returns the size of the live heap in bytes. No other goroutine should allocate during the call.
func InUse() int64 {
	runtime.GC()
	runtime.GC() // frees what the first collection moved to the sync.Pool victim caches
	var s runtime.MemStats
	runtime.ReadMemStats(&s)
	return int64(s.HeapAlloc)
}
