package ondisk

import (
	"errors"
	"math"

	"kserver/engine/internal/place"
	"kserver/engine/vfs"
)

// MaxRelativeOffset is the largest distance of an offset from its segment's base that an index can hold.
const MaxRelativeOffset = math.MaxInt32

// FitsSegment reports whether the segment with the given base offset can hold offset.
func FitsSegment(base, offset int64) bool { return offset-base <= MaxRelativeOffset }

// GapAllowed reports whether a roll may have left a gap between the segment at base and the next one, whose log file is next and has
// size bytes. That is so if the next segment reaches an offset that does not fit the first. The width of the gap does not tell, because
// the last offset of an append forces the gap, and the new segment is named after the first.
//
// Only batches that recovery keeps count, so that the answer is the same afterwards.
func GapAllowed(base, nextBase int64, next vfs.File, size int64) (bool, error) {
	if !FitsSegment(base, nextBase) {
		return true, nil
	}
	// Most segments have no such offset, and their headers show that.
	reaches, err := reachesPast(base, nextBase, next, size, func(BatchInfo) error { return nil })
	if !reaches {
		return false, err
	}
	return reachesPast(base, nextBase, next, size, func(b BatchInfo) error {
		_, err := ReadBatch(next, b)
		return err
	})
}

// reachesPast walks the batches of f, whose segment begins at nextBase, up to the first that does not fit the segment at base. It
// returns false if there is none, or if a batch on the way is out of order or check finds it corrupt.
func reachesPast(base, nextBase int64, f vfs.File, size int64, check func(BatchInfo) error) (bool, error) {
	var w HeaderWalk
	w.Open(f, size, place.OnWorker)
	defer w.Close()
	for pos, expect := int64(0), nextBase; pos < size; {
		b, _, err := w.At(pos)
		if err == nil {
			err = check(b)
		}
		switch {
		case errors.Is(err, ErrCorrupt):
			return false, nil
		case err != nil:
			return false, err
		case b.BaseOffset < expect || !FitsSegment(nextBase, b.LastOffset):
			return false, nil
		case !FitsSegment(base, b.LastOffset):
			return true, nil
		}
		pos, expect = b.End(), b.LastOffset+1
	}
	return false, nil
}
