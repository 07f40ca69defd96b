// Package fuzzing checks allocations in fuzz targets. A decoder's memory use must be proportional to the
// size of its input, not to the lengths and counts that the input declares.
package fuzzing

import "runtime/metrics"

// allocated is the runtime's counter of bytes allocated on the heap. Small objects are counted one span
// at a time, so a measurement can be off by a few spans. Slack covers that error.
const allocated = "/gc/heap/allocs:bytes"

// Slack is the allowance, in bytes, for measurement error and for pools that are filled on first use.
const Slack = 1 << 20

// attempts is the maximum number of runs of f. Other goroutines may disturb one measurement, but rarely
// all of them.
const attempts = 4

// TB is the subset of testing.TB that this package uses. It avoids an import of package testing.
type TB interface {
	Helper()
	Errorf(format string, args ...any)
}

// Bounded fails the test if f allocates more than limit+Slack bytes. f may run several times.
func Bounded(t TB, limit uint64, f func()) {
	t.Helper()
	var least uint64
	for i := range attempts {
		n := Allocated(f)
		if n <= limit+Slack {
			return
		}
		if least = min(least, n); i == 0 {
			least = n
		}
	}
	t.Errorf("allocates %d bytes, more than %d", least, limit+Slack)
}

// Allocated returns about how many bytes the process allocates on the heap while f runs.
func Allocated(f func()) uint64 {
	s := []metrics.Sample{{Name: allocated}}
	metrics.Read(s)
	before := s[0].Value.Uint64()
	f()
	metrics.Read(s)
	return s[0].Value.Uint64() - before
}
