package engine

import (
	"errors"
	"math"
	"reflect"
	"testing"

	"kserver/engine/internal/ondisk"
	"kserver/internal/testkit/fuzzing"
)

// FuzzLeaderEpochs checks that an accepted file is sorted and survives a round trip, and that epoch
// and offset lookups are monotonic.
func FuzzLeaderEpochs(f *testing.F) {
	f.Add([]byte("0\n3\n2 0\n5 10\n7 20\n"), int32(5), int64(12))
	f.Add([]byte("0\n0\n"), int32(-1), int64(0))
	f.Add([]byte("0\n1\n2147483647 9223372036854775807"), int32(math.MaxInt32), int64(math.MaxInt64))
	f.Fuzz(func(t *testing.T, b []byte, epoch int32, offset int64) {
		var c leaderEpochs
		var err error
		fuzzing.Bounded(t, 128*uint64(len(b)), func() { err = c.parse(b) })
		if err != nil {
			if !errors.Is(err, ErrCorrupt) || c.latest() != -1 {
				t.Errorf("error %v, latest %d", err, c.latest())
			}
			return
		}
		for i, e := range c.entries {
			if e.Epoch < 0 || e.Start < 0 || i > 0 && (e.Epoch <= c.entries[i-1].Epoch || e.Start <= c.entries[i-1].Start) {
				t.Fatalf("entries %v", c.entries)
			}
		}
		found, end := c.endOffset(epoch, -1, math.MaxInt64)
		if found > epoch && found != -1 || (found == -1) != (end == -1) {
			t.Errorf("epoch %d of %v: %d, %d", epoch, c.entries, found, end)
		}
		if at := c.at(offset); at >= 0 && epoch >= 0 {
			if _, end := c.endOffset(at, -1, math.MaxInt64); end <= offset && end != math.MaxInt64 {
				t.Errorf("offset %d of %v is of epoch %d, which ends at %d", offset, c.entries, at, end)
			}
		}
		before := append([]ondisk.EpochEntry(nil), c.entries...)
		c.changed = true
		var again leaderEpochs
		if err := again.parse(c.take()); err != nil || len(before)+len(again.entries) > 0 && !reflect.DeepEqual(again.entries, before) {
			t.Errorf("%v came back as %v, %v", before, again.entries, err)
		}
		c.truncateFromEnd(offset)
		c.truncateFromStart(offset)
		c.changed = true
		if err := again.parse(c.take()); err != nil && offset >= 0 {
			t.Errorf("%v cut at %d: %v", before, offset, err)
		}
	})
}
