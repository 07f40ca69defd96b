package partlog

import (
	"fmt"
	"path/filepath"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// recoverSegments validates everything after the recovery point and returns the log end offset. Data
// below that point was durable, with its indexes, at the checkpoint. It truncates the log at the first
// incomplete batch, bad checksum or lost segment end, sets later segments aside, and updates the indexes and
// epochs. The remaining data is already durable (see loader.syncAfterRecoveryPoint), and each truncation is
// synced before it returns.
func (l loader) recoverSegments(recoveryPoint int64) (end int64, err error) {
	first := segment.IndexOf(l.segments, recoveryPoint)
	for i := first; i < len(l.segments); i++ {
		if end, err = l.recoverSegment(i, recoveryPoint); err != nil {
			return 0, err
		}
		lost, err := l.lostEnd(i, end)
		if lost {
			err = l.endAtGap(i, end, recoveryPoint)
		}
		if err != nil {
			return 0, err
		}
	}
	if end < recoveryPoint && !planted.Is(planted.OffsetsReused) && !planted.Is(planted.TailCutBelowDurable) {
		return 0, l.lostDurableError(end, recoveryPoint)
	}
	l.activeLocked().Activate()
	for _, s := range l.segments[first : len(l.segments)-1] {
		if err := s.Seal(); err != nil {
			return 0, err
		}
	}
	return end, nil
}

// lostEnd reports whether the i-th segment, which ends at the offset end, cannot be followed by the next one.
// A gap is legal if Kafka may have left it, or a roll (see rollFor).
func (l loader) lostEnd(i int, end int64) (bool, error) {
	if i+1 == len(l.segments) {
		return false, nil
	}
	s, next := l.segments[i], l.segments[i+1]
	if next.Base <= end || s.Base < l.contiguousFrom {
		return next.Base < end, nil
	}
	allowed, err := s.GapAllowed(next)
	return err == nil && !allowed, err
}

// endAtGap makes the i-th segment the last. Its end never reached the disk, so no later record was durable.
func (l loader) endAtGap(i int, end, recoveryPoint int64) error {
	s, next := l.segments[i], l.segments[i+1]
	if end < recoveryPoint {
		return l.lostDurableError(end, recoveryPoint)
	}
	if l.dir().Recoverer.knownDurable(l.Log, s.Base, s.Size()) {
		return fmt.Errorf("%w: %s ends at offset %d, but the durable segment %s.log begins at a different offset",
			ErrCorrupt, s.Prefix(), end, next.Prefix())
	}
	if err := l.noteTailCut(); err != nil {
		return err
	}
	return l.setAsideAfter(i)
}

// noteTailCut is called before recovery truncates the log.
func (l loader) noteTailCut() error {
	l.tailCut.Store(true)
	return l.dir().Owner.NoteCut(l.tp.Topic)
}

// TailCut reports whether recovery has truncated the log since startup. The cause is usually a torn
// write, but corruption of records synced after the last checkpoint looks the same.
func (l *Log) TailCut() bool {
	if l.awaitLoaded() != nil {
		return false
	}
	return l.tailCut.Load()
}

// lostDurableError returns the error for a log that has lost durable records. The log stays closed, because
// appending would reuse their offsets.
func (l loader) lostDurableError(end, recoveryPoint int64) error {
	return fmt.Errorf("%w: %s ends at offset %d, but offsets below %d were durable", ErrCorrupt, l.path, end, recoveryPoint)
}

// setAsideAfter takes the segments after the i-th out of the log, newest first. Their records are kept in
// .torn files, because the loss of durable bytes looks the same.
func (l loader) setAsideAfter(i int) error {
	for n := len(l.segments) - 1; n > i; n-- {
		s := l.segments[n]
		if size := s.Size(); size > 0 {
			l.env.Logger.Warn("setting a segment aside: the records before it are incomplete", "topic", l.tp.Topic,
				"partition", l.tp.Partition, "file", s.TornPath(0), "bytes", size)
			if err := l.env.FS.Rename(s.Path(), s.TornPath(0)); err != nil {
				return err
			}
		}
		if err := l.deleteSegment(s, true); err != nil {
			return err
		}
		l.segments = l.segments[:n:n]
	}
	return nil
}

// recoverSegment validates the i-th segment and returns the offset after its last valid batch. A segment
// that it truncates becomes the last.
func (l loader) recoverSegment(i int, recoveryPoint int64) (end int64, err error) {
	s := l.segments[i]
	f, err := s.Acquire()
	if err != nil {
		return 0, err
	}
	defer s.Release()
	size := s.Size()
	pos, end, err := s.Recover(recoveryPoint, l.cfg.Load().IndexIntervalBytes, l.epochs.assign)
	if err != nil {
		return 0, err
	}
	if pos < size {
		if end < recoveryPoint && !planted.Is(planted.TailCutBelowDurable) {
			return 0, fmt.Errorf("%w: %s: no valid batch at position %d, offset %d, below the recovery point %d",
				ErrCorrupt, s.Path(), pos, end, recoveryPoint)
		}
		if l.dir().Recoverer.knownDurable(l.Log, s.Base, pos) {
			return 0, fmt.Errorf("%w: %s: no valid batch at position %d, offset %d, which the commit journal shows was durable",
				ErrCorrupt, s.Path(), pos, end)
		}
		if err := l.cutTorn(i, f, pos, end); err != nil {
			return 0, err
		}
	}
	return end, nil
}

// maxTornBytes limits how much of a torn tail is saved in a .torn file.
const maxTornBytes = 64 << 20

// cutTorn ends the log at pos in its i-th segment, after its last valid batch. The removed bytes are assumed never
// to have been durable. Unless they are all zero, they are saved in a .torn file, because corruption
// of durable bytes looks the same.
func (l loader) cutTorn(i int, f vfs.File, pos, end int64) error {
	s := l.segments[i]
	size := s.Size()
	l.env.Logger.Warn("truncating a torn tail", "topic", l.tp.Topic, "partition", l.tp.Partition,
		"logEndOffset", end, "position", pos, "bytes", size-pos)
	tail := make([]byte, min(size-pos, maxTornBytes))
	if err := ondisk.ReadFull(f, tail, pos, place.OnWorker); err != nil {
		return err
	}
	if !ondisk.AllZero(tail) && l.dir().CheckRoom(int64(len(tail)), disk.ForUpkeep) == nil {
		if err := vfs.WriteFile(l.env.FS, s.TornPath(pos), tail); err != nil && !vfs.IsDiskFull(err) {
			return err
		}
	}
	if err := l.noteTailCut(); err != nil {
		return err
	}
	if err := l.setAsideAfter(i); err != nil { // first, or a crash would leave a gap that may look legal
		return err
	}
	return s.CutTorn(pos)
}

// syncAfterRecoveryPoint syncs what the previous process wrote after the recovery point: the segments that may have
// such bytes and, if they may be new, their directory entries. Without a recovery point it also syncs
// partition.metadata, which the log's first commit round otherwise covers. filesMu is held.
func (l loader) syncAfterRecoveryPoint(files *ondisk.LogFiles, recoveryPoint int64) error {
	if planted.Is(planted.RecoveryNotSynced) {
		return nil
	}
	var targets []disk.SyncTarget
	for i, base := range files.Bases {
		if i+1 == len(files.Bases) || files.Bases[i+1] > recoveryPoint {
			targets = append(targets, disk.SyncTarget{Path: filepath.Join(l.path, ondisk.OffsetFileName(base)+ondisk.LogSuffix)})
		}
	}
	if recoveryPoint == 0 {
		if err := l.dir().Recoverer.syncLogDirOnce(); err != nil {
			return err
		}
		targets = append(targets, disk.SyncTarget{Path: filepath.Join(l.path, ondisk.PartitionMetadataFile), Optional: true})
	}
	if !files.Tidy() || files.Bases[len(files.Bases)-1] >= recoveryPoint {
		targets = append(targets, disk.SyncTarget{Dir: l.path})
	}
	for _, t := range targets {
		if err := t.Sync(l.env.FS.FS); err != nil { // need not wait for descriptors: the load can be retried
			return err
		}
	}
	return nil
}

// writeUnused recovers a log that is not in use, writes the files that a clean startup reads, and
// unloads the log, freeing its memory and descriptors. It returns the log's checkpoint entries.
//
// It writes no producer snapshot. A snapshot holds only each producer's last batch, but clients retry
// every batch that was unacknowledged at the crash. The first load must read those batches to detect
// the duplicates.
func writeUnused(l *Log) (r recoveredLog, ok bool) {
	l.filesMu.Lock()
	defer l.filesMu.Unlock()
	if l.loadState() != unrecovered {
		return r, false
	}
	work := checkpointWork{inSteps: true}
	file, ok := loader{l}.recoverUnused(&work)
	ok = ok && l.dir().WriteFailed(work.finish(l.dir())) == nil
	return recoveredLog{l, l.loadCount, file}, ok
}

// recoverUnused is the part of writeUnused that needs appendMu.
func (l loader) recoverUnused(work *checkpointWork) (file ondisk.LogOffsets, ok bool) {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	err := l.readFiles()
	defer l.unload()
	if err != nil {
		return file, false
	}
	if l.changed {
		l.dir().Recoverer.unsynced.Store(true)
		if active := l.activeLocked(); active.Size() > 0 {
			if err = active.Seal(); err == nil {
				_, err = active.IndexesToSync() // a clean shutdown syncs them
			}
		}
	}
	if err == nil {
		file, err = work.addLocked(l.Log)
	}
	if err != nil {
		_ = l.dir().WriteFailed(err) // disk full: retried on first use
	}
	return file, err == nil
}

// unload drops the in-memory state of a log that was read but is not in use.
func (l loader) unload() {
	for _, s := range l.segments {
		s.Abandon()
	}
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	l.segments, l.unstable = nil, noUnstableTxns
	l.producers.Release()
	l.producers, l.snapshots, l.changed = nil, snapshots{}, false
	l.epochs.unload()
}
