package cache

import (
	"errors"
	"math"
	"strings"
	"syscall"
	"testing"

	"kserver/cluster/tier/manifest"
	"kserver/engine/vfs"
)

// expiryTime is the longest time for which a chunk outlasts its records and its last lookup.
const expiryTime = stallTime + expiryInterval

// withLogStarts returns a cache with room for 10 chunks, and the log start offsets by partition.
func withLogStarts(t *testing.T) (*fixture, map[int32]int64) {
	starts := map[int32]int64{}
	return newFixture(t, func(c *Config) {
		c.Bytes, c.LogStart = 10*blocks, func(p manifest.Partition) int64 { return starts[p.Index] }
	}), starts
}

// cached downloads a chunk that begins at an offset of a partition.
func (f *fixture) cached(name string, partition int32, base int64) Source {
	src := f.small(name)
	src.Partition.Index, src.Base = partition, base
	f.expect(src, new(wakes), ErrPending)
	f.advance(0)
	f.expect(src, new(wakes), nil)
	return src
}

// expectFiles checks the number of files with records.
func (f *fixture) expectFiles(want int) {
	f.t.Helper()
	entries, _ := f.mem.List("/cache")
	n := 0
	for _, e := range entries {
		if info, _ := f.mem.Stat("/cache/" + e.Name); strings.HasSuffix(e.Name, fileSuffix) && info.Size > 0 {
			n++
		}
	}
	if n != want {
		f.t.Fatalf("%d files have records, want %d: %v", n, want, entries)
	}
}

func TestDeletedRecordsLeaveTheDisk(t *testing.T) {
	f, starts := withLogStarts(t)
	f.cached("below", 0, 0)
	divided, above, other := f.cached("divided", 0, 10), f.cached("above", 0, 20), f.cached("other", 1, 0)
	f.advance(10 * expiryTime)
	f.expectFiles(4)

	starts[0] = 15
	for range 10 {
		f.expect(divided, new(wakes), nil)
		f.advance(expiryInterval)
	}
	f.expectFiles(3)
	f.advance(expiryTime)
	f.expectFiles(2)
	f.expect(above, new(wakes), nil)
	f.expect(other, new(wakes), nil)

	starts[0], starts[1] = math.MaxInt64, math.MaxInt64
	f.advance(expiryTime + expiryInterval)
	f.expectFiles(0)
	if _, due := f.clock.Due(); due || f.Metrics.FileBytes.Load() != 0 {
		t.Errorf("an empty cache counts %d bytes, or has a timer: %t", f.Metrics.FileBytes.Load(), due)
	}
}

func TestStalledResponseKeepsNoDeletedRecords(t *testing.T) {
	f, starts := withLogStarts(t)
	src := f.cached("a", 0, 0)
	r, _ := f.read(src, new(wakes))
	starts[0] = 1
	if f.advance(stallTime - 1); src.Verify(bytesOf(r)) != nil {
		t.Fatal("a response in flight was cut off")
	}
	f.advance(expiryInterval)
	f.expectFiles(0)
	r.Release()
	if f.advance(expiryInterval); f.Metrics.FileBytes.Load() != 0 {
		t.Errorf("%d bytes are counted", f.Metrics.FileBytes.Load())
	}
}

func TestFailedDownloadLeavesTheDisk(t *testing.T) {
	f, _ := withLogStarts(t)
	src := f.small("a")
	f.store.Alter("a", 100)
	f.expect(src, new(wakes), ErrPending)
	f.advance(expiryInterval)
	f.expectFiles(0)
}

func TestFailedDeletionAtTheStartIsRepeated(t *testing.T) {
	f, _ := withLogStarts(t)
	if err := errors.Join(f.mem.MkdirAll("/cache"), vfs.WriteFile(f.mem, "/cache/7.chunk", []byte("records"))); err != nil {
		t.Fatal(err)
	}
	f.fs.AddRule(vfs.Rule{Op: vfs.OpRemove, Err: syscall.EIO})
	f.advance(expiryTime)
	f.expectFiles(1)
	f.fs.ClearRules()
	f.advance(expiryInterval)
	f.expectFiles(0)
}
