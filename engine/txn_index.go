package engine

import (
	"errors"
	"path/filepath"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/producer"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// recoverTxnIndexes repairs the transaction indexes from the recovery point on, after an unclean
// shutdown. If the log has no transactions there, this only rescans the headers that recovery has just
// read. The log is being loaded.
func (l *Log) recoverTxnIndexes(recoveryPoint int64) error {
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
		if n < len(txns) { // rebuild the entries without a checksum from the log
			from = min(from, s.Base)
			if n > 0 {
				from = min(from, txns[n-1].LastOffset+1)
			}
		}
		suspect = suspect || err != nil || n < len(txns) || len(txns) > 0 && txns[len(txns)-1].LastOffset >= recoveryPoint
	}
	if !suspect {
		err := l.eachBatch(recoveryPoint, noOffset, func(_ vfs.File, _ ondisk.BatchInfo, h recordbatch.Batch) error {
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
	l.m.logger.Warn("transaction index is damaged: rebuilding it", "topic", l.tp.Topic, "partition", l.tp.Partition)
	return l.rebuildTxnIndexes(l.segments[segment.IndexOf(l.segments, offset)].Base)
}

// rebuildTxnIndexes rebuilds the index entries for abort markers at or after from, by replaying the
// batches. appendMu is held, or the log is being loaded.
func (l *Log) rebuildTxnIndexes(from int64) error {
	p := l.producersBefore(from)
	begin := p.End
	var found []index.AbortedTxn
	err := l.eachBatch(begin, noOffset, func(f vfs.File, at ondisk.BatchInfo, h recordbatch.Batch) error {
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
		next := int64(noOffset)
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

// producersBefore is the producer state of the newest snapshot at or below offset, or else at the
// first segment.
func (l *Log) producersBefore(offset int64) *producer.State {
	p := producer.NewState(l.m.cfg.MaxProducers)
	for n := len(l.snapshots); n > 0; n-- {
		at := l.snapshots[n-1]
		if at > offset || at < l.segments[0].Base && l.remote() != nil {
			continue
		}
		if p.ReadSnapshot(l.m.fs, filepath.Join(l.path, ondisk.OffsetFileName(at)+ondisk.SnapshotSuffix), at) == nil {
			return p
		}
	}
	if l.remote() == nil || l.readRemoteProducers(p) != nil {
		p.Clear(l.segments[0].Base)
	}
	return p
}
