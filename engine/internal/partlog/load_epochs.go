package partlog

import (
	"errors"
	"io"
	"path/filepath"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/internal/planted"
	"kserver/protocol/recordbatch"
)

// loadEpochs reads the leader epoch file; false means that it is missing or damaged.
func (l loader) loadEpochs() bool {
	b, err := vfs.ReadFile(l.env.FS, filepath.Join(l.path, ondisk.LeaderEpochFile), ondisk.MaxCheckpointBytes)
	if err != nil {
		return false
	}
	return l.epochs.parse(b) == nil
}

// loadEpochsFrom trims the leader epochs to the log's offsets. It rebuilds them from the batches if
// the file was unusable.
func (l loader) loadEpochsFrom(known bool, start, end int64) error {
	if known && !planted.Is(planted.EpochsTrusted) {
		l.epochs.fitEnd(end)
		l.epochs.truncateFromStart(start)
		holds, err := l.epochsMatchLog(start, end)
		if err != nil {
			return err
		}
		known = holds
	}
	if !known {
		l.epochs.clear()
		next := start
		err := l.eachBatch(start, end, func(f vfs.File, b ondisk.BatchInfo, h recordbatch.Batch) error {
			l.epochs.assign(h.PartitionLeaderEpoch(), next)
			next = b.LastOffset + 1
			return nil
		})
		if err != nil {
			return err
		}
	}
	l.epochs.fitEnd(end)
	l.epochs.truncateFromStart(start)
	return nil
}

// epochsMatchLog checks each leader epoch against the batches at its start offset, and the newest epoch
// against the last batch. The file has no checksum, so a flipped bit can yield another valid number.
func (l loader) epochsMatchLog(start, end int64) (bool, error) {
	for _, e := range l.epochs.list() {
		if e.Start >= end {
			continue // the epoch has no records yet
		}
		at, err := l.epochOfBatch(e.Start, end)
		older := at.epoch < e.Epoch
		otherAtStart := at.base <= e.Start && at.epoch != e.Epoch // after a gap, the next batch may have a newer epoch
		if err != nil || (at.known() && (older || otherAtStart)) {
			return false, err
		}
		if e.Start == start {
			continue
		}
		before, err := l.epochOfBatch(e.Start-1, end)
		beginsEarlier := before.known() && before.base < e.Start && before.epoch >= e.Epoch
		if err != nil || beginsEarlier {
			return false, err
		}
	}
	if start == end {
		return true, nil
	}
	if l.epochs.at(start) < 0 { // a crash can undo the deletion of old records after their epochs have left the file
		first, err := l.epochOfBatch(start, end)
		if err != nil || (first.known() && l.epochs.at(first.base) < 0) {
			return false, err
		}
	}
	last, err := l.epochOfBatch(end-1, end)
	return err == nil && (!last.known() || last.epoch == l.epochs.at(last.base)), err
}

// epochAt is the first offset and the leader epoch of a batch; the epoch is -1 if nothing is known.
type epochAt struct {
	base  int64
	epoch int32
}

func (e epochAt) known() bool { return e.epoch >= 0 }

// epochOfBatch returns the epoch of the batch that contains offset, or else of the next batch. The
// epoch is -1 if that part of the log is corrupt.
func (l loader) epochOfBatch(offset, end int64) (found epochAt, err error) {
	found.epoch = -1
	err = l.eachBatch(offset, end, func(_ vfs.File, b ondisk.BatchInfo, h recordbatch.Batch) error {
		found = epochAt{b.BaseOffset, h.PartitionLeaderEpoch()}
		return io.EOF
	})
	if err == io.EOF || errors.Is(err, ErrCorrupt) {
		err = nil
	}
	return found, err
}
