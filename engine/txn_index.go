package engine

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"sync"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/producer"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// TransactionIndex is the file of one segment's aborted transactions. It is small and rarely needed,
// so it is neither kept open nor cached. On a full disk, new entries stay in memory until a later
// write succeeds.
type TransactionIndex struct {
	segment *LogSegment

	mu       sync.Mutex
	pending  []index.AbortedTxn // not in the file yet
	sum      index.TxnChecksum  // checksum of the file's known prefix
	cleaned  bool               // the file has the temporary name of a compaction
	unsynced bool               // the file has changed and is not durable
}

// path returns the file's path. mu or the log's appendMu is held, or the segment is not in use yet.
func (x *TransactionIndex) path() string {
	path := x.segment.prefix() + ondisk.TxnIndexSuffix
	if x.cleaned {
		path += ondisk.CleanedSuffix
	}
	return path
}

// append adds an entry. A full disk is not an error.
func (x *TransactionIndex) append(fsys vfs.FS, t index.AbortedTxn) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.pending = append(x.pending, t)
	if err := x.flushLocked(fsys); err != nil && !vfs.IsExhausted(err) {
		return err
	}
	return nil
}

func (x *TransactionIndex) flushLocked(fsys vfs.FS) error {
	if len(x.pending) == 0 {
		return nil
	}
	f, err := fsys.OpenReadWrite(x.path(), true)
	if err != nil {
		return err
	}
	size, err := f.Size()
	if err == nil {
		size -= size % index.TxnEntryBytes // overwrite a partial entry left by a full disk
		if x.sum.Known {
			size = min(size, x.sum.Bytes) // and any whole entries of that failed write
		}
		var b []byte
		for _, t := range x.pending {
			b = t.AppendTo(b)
		}
		if _, err = f.WriteAt(b, size); err == nil {
			if size == 0 && !x.sum.Known {
				x.sum.Known = true
			}
			if x.sum.Known && size == x.sum.Bytes { // otherwise the next read detects the mismatch
				x.sum.Add(b)
			}
		}
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	x.pending, x.unsynced = nil, true
	return nil
}

// read returns the file's contents and its entries, or index.ErrDamaged if the file is damaged. mu is held.
func (x *TransactionIndex) read(fsys vfs.FS) (b []byte, txns []index.AbortedTxn, err error) {
	b, err = vfs.ReadFile(fsys, x.path(), index.MaxTxnFileBytes(x.segment.size.Load()))
	switch {
	case errors.Is(err, vfs.ErrTooLarge):
		return nil, nil, fmt.Errorf("%w: %w", index.ErrDamaged, err)
	case err != nil && !vfs.IsNotExist(err):
		return nil, nil, err
	}
	if err := x.sum.Check(b); err != nil {
		return b, nil, err
	}
	txns, err = index.ParseTxns(b, x.segment.base)
	return b, txns, err
}

// entries returns all entries, including pending ones, or index.ErrDamaged if the file is damaged.
func (x *TransactionIndex) entries(fsys vfs.FS) ([]index.AbortedTxn, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	_, txns, err := x.read(fsys)
	return append(txns, x.pending...), err
}

// checksummedEntries returns how many leading entries the checksum covers, or MaxInt if there is no
// checksum.
func (x *TransactionIndex) checksummedEntries() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.sum.Known {
		return math.MaxInt
	}
	return int(x.sum.Bytes / index.TxnEntryBytes)
}

// replace rewrites the file with txns, or removes it if txns is empty. The next checkpoint makes the
// change durable.
func (x *TransactionIndex) replace(fsys vfs.FS, txns []index.AbortedTxn) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := fsys.Remove(x.path()); err != nil && !vfs.IsNotExist(err) {
		return err
	}
	x.pending, x.sum, x.unsynced = txns, index.TxnChecksum{Known: true}, true
	return x.flushLocked(fsys)
}

// truncate drops the transactions whose marker is at or after end.
func (x *TransactionIndex) truncate(fsys vfs.FS, end int64) error {
	txns, err := x.entries(fsys)
	if errors.Is(err, index.ErrDamaged) {
		return nil // the next read detects this and rebuilds the index
	}
	if err != nil {
		return err
	}
	for i, t := range txns {
		if t.LastOffset >= end {
			if err := x.replace(fsys, txns[:i]); !vfs.IsExhausted(err) { // otherwise the entries are pending
				return err
			}
			break
		}
	}
	return nil
}

// toSync writes the pending entries and reports whether the caller must sync the file.
func (x *TransactionIndex) toSync(fsys vfs.FS) (bool, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.flushLocked(fsys); err != nil || !x.unsynced {
		return false, err
	}
	if !x.sum.Known { // a file written by Kafka, to which kserver added an entry
		b, _, err := x.read(fsys)
		if err != nil && !errors.Is(err, index.ErrDamaged) {
			return false, err
		}
		if err == nil {
			x.sum.Known = true
			x.sum.Add(b)
		}
	}
	x.unsynced = false
	return true, nil
}

// syncFailed undoes toSync.
func (x *TransactionIndex) syncFailed() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.unsynced = true
}

// recoverTxnIndexes repairs the transaction indexes from the recovery point on, after an unclean
// shutdown. If the log has no transactions there, this only rescans the headers that recovery has just
// read. The log is being loaded.
func (l *Log) recoverTxnIndexes(recoveryPoint int64) error {
	suspect, from := false, recoveryPoint
	for _, s := range l.segments[segmentFor(l.segments, recoveryPoint):] {
		txns, err := s.txns.entries(l.m.fs)
		if err != nil && !errors.Is(err, index.ErrDamaged) {
			return err
		}
		if err != nil { // a torn write: also rebuild the entries below the recovery point
			from = min(from, s.base)
		}
		n := s.txns.checksummedEntries()
		if n < len(txns) { // rebuild the entries without a checksum from the log
			from = min(from, s.base)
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
	return l.rebuildTxnIndexes(l.segments[segmentFor(l.segments, offset)].base)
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
	for i := segmentFor(l.segments, from); i < len(l.segments); i++ {
		s := l.segments[i]
		next := int64(noOffset)
		if i+1 < len(l.segments) {
			next = l.segments[i+1].base
		}
		old, err := s.txns.entries(l.m.fs)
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
		if err := s.txns.replace(l.m.fs, txns); err != nil {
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
		if at > offset || at < l.segments[0].base && l.remote() != nil {
			continue
		}
		if p.ReadSnapshot(l.m.fs, filepath.Join(l.path, ondisk.OffsetFileName(at)+ondisk.SnapshotSuffix), at) == nil {
			return p
		}
	}
	if l.remote() == nil || l.readRemoteProducers(p) != nil {
		p.Clear(l.segments[0].base)
	}
	return p
}
