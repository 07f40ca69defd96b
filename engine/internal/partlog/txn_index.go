package partlog

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"kserver/engine/index"
	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// recoverTxnIndexes repairs the transaction indexes from the recovery point on, after an unclean
// shutdown. If the log has no transactions there, this only rescans the headers that recovery has just
// read. Otherwise it replays the headers from the last producer snapshot at or below that point. Only an index that is
// damaged, or has a stale checksum, is rebuilt for its whole segment.
func (l loader) recoverTxnIndexes(recoveryPoint int64) error {
	suspect, from := false, recoveryPoint
	for _, s := range l.segments[segment.IndexOf(l.segments, recoveryPoint):] {
		txns, err := s.Txns.Entries()
		if err != nil && !errors.Is(err, index.ErrDamaged) {
			return err
		}
		if err != nil { // a torn write: also rebuild the entries below the recovery point
			from = min(from, s.Base)
		}
		n := s.Txns.ChecksummedEntries()
		// A checkpoint stores the checksum of all entries below its recovery point. If one of them has none, the checksum is stale.
		if n < len(txns) && txns[n].LastOffset < recoveryPoint {
			from = min(from, s.Base)
		}
		hasNewEntries := len(txns) > 0 && txns[len(txns)-1].LastOffset >= recoveryPoint
		suspect = suspect || from < recoveryPoint || err != nil || hasNewEntries
	}
	if !suspect {
		err := l.eachBatch(recoveryPoint, NoOffset, func(_ vfs.File, _ ondisk.BatchInfo, h recordbatch.Batch) error {
			suspect = suspect || h.IsControl()
			return nil
		})
		if err != nil || !suspect {
			return err
		}
	}
	return l.rebuildTxnIndexes(from)
}

// repairTxnIndexes rebuilds the transaction indexes, starting with the segment that contains offset.
func (l *Log) repairTxnIndexes(offset int64) error {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if err := l.usableLocked(); err != nil {
		return err
	}
	l.env.Logger.Warn("transaction index is damaged: rebuilding it", "topic", l.tp.Topic, "partition", l.tp.Partition)
	return l.rebuildTxnIndexes(l.segments[segment.IndexOf(l.segments, offset)].Base)
}

// rebuildTxnIndexes rebuilds the index entries for abort markers at or after from, by replaying the
// batches. appendMu is held, or the log is being loaded.
func (l *Log) rebuildTxnIndexes(from int64) error {
	p := l.producersBefore(from)
	begin := p.End
	var found []index.AbortedTxn
	err := l.eachBatch(begin, NoOffset, func(f vfs.File, at ondisk.BatchInfo, h recordbatch.Batch) error {
		if at.BaseOffset < begin || !h.HasProducerID() {
			return nil
		}
		if h.IsControl() {
			b, err := ondisk.ReadBatch(f, at)
			if err != nil {
				return err
			}
			h = b
		}
		p.Apply(h)
		for _, t := range p.TakeAborted() {
			if t.LastOffset >= from {
				found = append(found, t)
				l.noteAborted(t.LastOffset)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	for i := segment.IndexOf(l.segments, from); i < len(l.segments); i++ {
		s := l.segments[i]
		next := int64(NoOffset)
		if i+1 < len(l.segments) {
			next = l.segments[i+1].Base
		}
		old, err := s.Txns.Entries()
		if err != nil && !errors.Is(err, index.ErrDamaged) {
			return err
		}
		var txns []index.AbortedTxn
		for _, t := range old {
			if t.LastOffset < from {
				txns = append(txns, t)
			}
		}
		for len(found) > 0 && found[0].LastOffset < next {
			txns, found = append(txns, found[0]), found[1:]
		}
		if len(txns) == 0 && len(old) == 0 && err == nil {
			continue
		}
		if err := s.Txns.Replace(txns); err != nil {
			return err
		}
	}
	return nil
}

// loadTxnChecksums reads the checksum file, if it exists. A damaged file is ignored, and replaced by the
// next checkpoint that syncs a transaction index.
func (l loader) loadTxnChecksums(end int64) {
	sums, err := readTxnChecksums(l.env.FS, l.path)
	if err != nil {
		if !vfs.IsNotExist(err) {
			l.env.Logger.Warn("checksums of transaction indexes cannot be read", "topic", l.tp.Topic, "partition", l.tp.Partition, "err", err)
		}
		return
	}
	var bases []int64
	for _, t := range sums {
		s := l.segments[segment.IndexOf(l.segments, t.Base)]
		if s.Base == t.Base && s.Size() >= t.LogBytes {
			s.Txns.SetChecksum(t.Sum)
			bases = append(bases, t.Base)
		}
	}
	l.noteTxnIndexes(bases, end) // also if the index itself is missing
}

func readTxnChecksums(fsys vfs.FS, dir string) ([]index.TxnChecksumLine, error) {
	b, err := vfs.ReadFile(fsys, filepath.Join(dir, ondisk.TxnChecksumsFile), ondisk.MaxCheckpointBytes)
	if err != nil {
		return nil, err
	}
	return index.ParseTxnChecksums(b)
}

// writeTxnChecksums writes the file under a temporary name. appendMu is held.
func (w *checkpointWork) writeTxnChecksums(l *Log) error {
	var sums []index.TxnChecksumLine
	for _, s := range l.segments {
		if sum := s.Txns.Checksum(); sum.Known && sum.Bytes > 0 {
			sums = append(sums, index.TxnChecksumLine{Base: s.Base, LogBytes: s.Size(), Sum: sum})
		}
	}
	path := filepath.Join(l.path, ondisk.TxnChecksumsFile)
	if err := vfs.WriteFile(l.env.FS, path+ondisk.TmpSuffix, index.EncodeTxnChecksums(sums)); err != nil {
		return err
	}
	w.replace(l, path, func() {
		l.appendMu.Lock()
		defer l.appendMu.Unlock()
		l.txnChecksumsStale = true
	})
	return nil
}

// dropTxnChecksums durably removes the checksums of segments that are about to be replaced. A line names its segment by the base
// offset, so it would make the index of a successor look damaged. That only costs a rebuild, so it is no error if space is lacking.
// filesMu and appendMu are held.
func (l *Log) dropTxnChecksums(old []*segment.Segment) error {
	sums, _ := readTxnChecksums(l.env.FS, l.path) // a load ignores an unusable file too
	kept := slices.DeleteFunc(slices.Clone(sums), func(t index.TxnChecksumLine) bool {
		return old[0].Base <= t.Base && t.Base <= old[len(old)-1].Base
	})
	if len(kept) == len(sums) {
		return nil
	}
	l.txnChecksumsStale = true
	err := vfs.ReplaceFileDurably(l.env.FS, l.path, filepath.Join(l.path, ondisk.TxnChecksumsFile), index.EncodeTxnChecksums(kept))
	if disk.IsFailure(err) {
		return l.dir().Fail(fmt.Errorf("%s of %s: %w", ondisk.TxnChecksumsFile, l.tp, err))
	}
	return nil
}
