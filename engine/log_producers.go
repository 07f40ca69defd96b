package engine

import (
	"errors"
	"path/filepath"
	"slices"
	"time"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/producer"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// SetForeignEnd says that the producer ids below offset may be another cluster's. A producer that has such an id here is a new one.
// It is not stored, and does not load the log.
func (l *Log) SetForeignEnd(offset int64) { l.ensureTier().foreignEnd.Store(offset) }

// withoutForeign applies SetForeignEnd to a state of this log, before that judges an append or becomes a snapshot.
func (l *Log) withoutForeign(p *producer.State) *producer.State {
	p.ForgetBelow(l.foreignEnd())
	return p
}

func (l *Log) foreignEnd() int64 {
	if t := l.tier.Load(); t != nil {
		return t.foreignEnd.Load()
	}
	return 0
}

// snapshotUnreplicated reports whether the producer state may come from a snapshot above the high watermark. The markers
// between the two then do not hold back the last stable offset.
func (l *Log) snapshotUnreplicated() bool {
	l.appendMu.LockBriefly()
	defer l.appendMu.Unlock()
	return l.highWatermark.Load() < l.producers.SnapshotAt
}

// lastOfProducers lists the last batch of every producer the log knows.
func (l *Log) lastOfProducers() map[int64]producer.LastBatch {
	l.appendMu.LockBriefly()
	defer l.appendMu.Unlock()
	return l.producers.LastBatches()
}

// Producers lists the producers known to the log, in no order.
func (l *Log) Producers() []producer.Info {
	if l.awaitLoaded() != nil {
		return nil
	}
	l.appendMu.LockBriefly()
	defer l.appendMu.Unlock()
	return l.withoutForeign(l.producers).All()
}

// OpenTxns lists the producers with an open transaction, sorted by id. It is very cheap if there are
// none. It does no I/O, and returns nil for a log that is not loaded.
func (l *Log) OpenTxns() []producer.Info {
	if !l.Loaded() || l.awaitLoaded() != nil {
		return nil
	}
	l.appendMu.LockBriefly()
	defer l.appendMu.Unlock()
	return l.producers.OpenTxns()
}

// FirstOpenTxnOffset returns the first offset of the oldest open transaction, or math.MaxInt64 if there is
// none. Unlike OpenTxns it does not take the append lock, so listeners and event loops may call it.
func (l *Log) FirstOpenTxnOffset() int64 {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return l.openTxn
}

// expireProducers drops the producers idle since before (ms).
func (l *Log) expireProducers(before int64) {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	l.producers.Expire(before)
}

// resetProducers deletes the producer snapshots and resets the producer state to offset. appendMu is
// held.
func (l *Log) resetProducers(offset int64) error {
	for _, at := range l.snapshots {
		if err := l.m.fs.Remove(l.snapshotPath(at)); err != nil && !vfs.IsNotExist(err) {
			return err
		}
	}
	l.snapshots = nil
	l.producers.Clear(offset)
	l.producers.SnapshotAt = -1
	return nil
}

// restoreProducers takes the producer state of a log that restarts at offset from a snapshot. It stores
// the snapshot if it can, because the file of the remote part has only the newest batches. appendMu is held.
func (l *Log) restoreProducers(snapshot []byte, offset int64) error {
	if err := l.producers.Restore(snapshot, offset); err != nil || l.producers.Len() == 0 {
		return err
	}
	if err := l.snapshot(); disk.IsFailure(err) {
		return err
	}
	return nil
}

// rebuildProducers rebuilds the producer state for a log that ends at end. appendMu is held.
func (l *Log) rebuildProducers(end int64) error {
	files, err := ondisk.ListLogFiles(l.m.fs, l.path)
	if err != nil {
		return err
	}
	return l.rebuildProducersFrom(files.Snapshots, l.localStart(), end)
}

// rebuildProducersFrom loads the newest valid snapshot and replays the batches after it. start
// is the local log start offset.
func (l *Log) rebuildProducersFrom(snapshots []int64, start, end int64) error {
	p := l.producers
	left, err := p.LoadSnapshot(l.m.fs, l.path, snapshots, start, end)
	if err != nil {
		return err
	}
	l.snapshots = left
	if p.SnapshotAt < 0 {
		if err := l.readRemoteProducers(p); err != nil && !errors.Is(err, ErrCorrupt) { // like a damaged snapshot
			return err
		}
	}
	from, apply := p.End, applyTo(p)
	err = l.eachBatch(from, end, func(f vfs.File, at ondisk.BatchInfo, h recordbatch.Batch) error {
		if at.BaseOffset < from && p.SnapshotAt >= 0 {
			return nil // already in the snapshot
		}
		return apply(f, at, h)
	})
	p.EndReplay(end)
	return err
}

// applyTo returns a visitor for eachBatch that applies the batches to p.
func applyTo(p *producer.State) func(vfs.File, ondisk.BatchInfo, recordbatch.Batch) error {
	return func(f vfs.File, at ondisk.BatchInfo, h recordbatch.Batch) (err error) {
		if h.IsControl() && h.HasProducerID() { // the marker type is in the record, not the header
			if h, err = ondisk.ReadBatch(f, at); err != nil {
				return err
			}
		}
		p.Apply(h)
		return nil
	}
}

// hadProducers returns false if the producer state was empty at every segment boundary. appendMu is held.
func (l *Log) hadProducers() bool { return l.producers.Len() > 0 || len(l.snapshots) > 0 }

// scheduleEviction asks the janitor to trim the producer budget, unless it is about to.
func (m *LogManager) scheduleEviction() {
	if !m.evicting.Load() && !m.evicting.Swap(true) {
		m.janitor.After(0, m.evictProducers)
	}
}

// evictionBackoff is the pause after an eviction that has left the budget crowded, because of open
// transactions or of logs that are being loaded.
const evictionBackoff = time.Second

// evictProducers evicts the longest idle producers of all logs.
func (m *LogManager) evictProducers() {
	logs := sortedLogs(slices.DeleteFunc(m.Logs(), func(l *Log) bool { return !l.isLoaded() }))
	evicted := m.producers.Trim(func(yield func(*producer.State) bool) {
		for _, l := range logs {
			l.appendMu.Lock()
			more := yield(l.producers)
			if l.appendMu.Unlock(); !more {
				return
			}
		}
	}, m.nowMs())
	if evicted > 0 {
		m.logger.Warn("too many producer ids: evicted the longest idle producers, whose retries are no longer deduplicated",
			"evicted", evicted, "producer.state.max.entries", m.cfg.MaxProducers)
	}
	if m.producers.Crowded() {
		m.janitor.After(evictionBackoff, m.evictProducers)
	} else {
		m.evicting.Store(false)
	}
}

// A checkpoint writes a producer snapshot once the appended bytes reach snapshotBytes or
// snapshotFactor times the snapshot's size, whichever is larger. This way, loading a log does not read
// the headers of a whole segment.
const (
	snapshotBytes  = 8 << 20
	snapshotFactor = 8
)

// snapshotDue reports whether the next checkpoint should write a snapshot. appendMu is held.
func (l *Log) snapshotDue() bool {
	return l.unsnapshotted >= max(snapshotBytes, snapshotFactor*l.producers.SnapshotSize())
}

// keptSnapshots is how many of the newest snapshots are kept, in addition to those at segment base
// offsets. The second newest is needed if a crash cuts the log back below the newest.
const keptSnapshots = 2

// snapshot writes the producer state at the log end. It does not sync: the checksum detects a torn
// file, and the state can be rebuilt from the log. appendMu is held.
func (l *Log) snapshot() error {
	fsys, at := l.m.fs, l.producers.End
	path := l.snapshotPath(at)
	if err := vfs.WriteFile(fsys, path, l.withoutForeign(l.producers).EncodeSnapshot()); err != nil {
		return err
	}
	l.producers.SnapshotAt, l.unsnapshotted = at, 0
	if n := len(l.snapshots); n == 0 || l.snapshots[n-1] < at {
		l.snapshots = append(l.snapshots, at)
	}
	return l.pruneSnapshots()
}

// pruneSnapshots removes the snapshots that neither begin a segment nor are among the newest.
func (l *Log) pruneSnapshots() error {
	bases := make(map[int64]bool, len(l.segments))
	for _, s := range l.segments {
		bases[s.Base] = true
	}
	kept := l.snapshots[:0]
	for i, at := range l.snapshots {
		if bases[at] || i >= len(l.snapshots)-keptSnapshots {
			kept = append(kept, at)
			continue
		}
		err := l.m.fs.Remove(l.snapshotPath(at))
		if err != nil && !vfs.IsNotExist(err) {
			return err
		}
	}
	l.snapshots = kept
	return nil
}

// GuardTxn returns the guard for a batch that is about to begin a transaction. The guard is nil if the
// producer has an open transaction in this epoch, which needs no verification.
//
// Errors: those of loading the log.
func (l *Log) GuardTxn(b recordbatch.Batch) (*producer.TxnGuard, error) {
	if err := l.ensureLoaded(); err != nil {
		return nil, err
	}
	l.appendMu.LockBriefly()
	defer l.appendMu.Unlock()
	return l.producers.Guard(b, l.nowMs()), nil
}

// snapshotPath returns the path of the snapshot that covers the offsets below end.
func (l *Log) snapshotPath(end int64) string {
	return filepath.Join(l.path, ondisk.OffsetFileName(end)+ondisk.SnapshotSuffix)
}
