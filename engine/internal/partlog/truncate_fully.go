package partlog

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/producer"
	"kserver/engine/vfs"
)

// TruncateFullyAndStartAt durably removes all records and restarts the log at offset. A follower calls it when the
// leader no longer has the next records that the follower needs. A crash during the call leaves a
// prefix of the old log, without gaps.
//
// Errors: ErrFencedEpoch, ErrStorage, ErrLogClosed.
func (w Writer) TruncateFullyAndStartAt(offset int64) error {
	if w.log.cfg.Load().Tiered { // its empty remote part tells a load that no segment is missing
		return w.RestartAt(offset, offset, nil, nil)
	}
	return restart{w, offset, offset, nil}.run()
}

// TruncateFullyAndStartAt is Writer.TruncateFullyAndStartAt for a log that is not replicated.
func (l *Log) TruncateFullyAndStartAt(offset int64) error {
	return l.Unreplicated().TruncateFullyAndStartAt(offset)
}

// RestartAt is TruncateFullyAndStartAt for a log whose offsets from logStart up to offset are in tiered
// storage. epochs are the leader epochs of those offsets, and producers is a producer snapshot at offset,
// or empty. A crash during the call leaves the new log, a prefix of the old log, or an empty log at or
// below logStart.
//
// Errors: ErrCorrupt for invalid arguments, which change nothing; ErrFencedEpoch, ErrStorage, ErrLogClosed.
func (w Writer) RestartAt(offset, logStart int64, epochs []EpochEntry, producers []byte) error {
	l := w.log
	remote := &ondisk.RemotePart{
		Start: logStart, End: offset, MaxTimestamp: l.env.NowMs(), Epochs: EpochsBelow(epochs, offset), Producers: producers,
	}
	if err := errors.Join(remote.Validate(), producer.NewState(l.env.MaxProducers).Restore(producers, offset)); err != nil {
		return fmt.Errorf("restart of %s at offset %d: %w", l.tp, offset, err)
	}
	return restart{w, offset, logStart, remote}.run()
}

// restart replaces a log with one that has no local records.
type restart struct {
	by               Writer
	offset, logStart int64              // the new log end offset and log start offset
	remote           *ondisk.RemotePart // nil if the new log has no remote part
}

func (r restart) run() error {
	w, l := r.by, r.by.log
	if err := cmp.Or(l.Load(), l.createDir()); err != nil {
		return err
	}
	defer l.stay()()
	resume, err := l.suspendJournal()
	if err != nil {
		return err
	}
	defer resume()
	var first int64 // only the caller's appends and retention change it, and it only rises
	if err := w.locked(func() error { first = l.segments[0].Base; return nil }); err != nil {
		return err
	}
	most := ondisk.EndingAt(min(first, r.logStart))
	most.LogStart = r.logStart // if the restart fails, deleted records must not reappear
	defer holdFiles(l)()
	if err := l.dir().lower(map[*Log]ondisk.LogOffsets{l: most}); err != nil {
		return err
	}
	return w.locked(func() error {
		if err := l.dropTxnChecksums(l.segments); err != nil {
			return err
		}
		// Same order as in a truncation: create the new files, hide the old segments from readers, then
		// delete them, newest first.
		if err := r.prepareRemote(); err != nil {
			return l.appendFailed(err)
		}
		next, tmp, err := l.env.Pool.CreateTemporary(l.path, r.offset, l.env.NowMs())
		if err != nil {
			return l.appendFailed(err)
		}
		defer next.Release()
		if err := r.replaceSegments(next, tmp); err != nil {
			return l.dir().Fail(fmt.Errorf("full truncation of %s to start at %d: %w", l.tp, r.offset, err))
		}
		return nil
	})
}

// replaceSegments is the part of a restart that cannot be undone. next, whose file is tmp, becomes the only segment.
func (r restart) replaceSegments(next *segment.Segment, tmp string) error {
	l := r.by.log
	l.changed = true
	l.cleanAborts.Add(1)
	l.pins().truncate(0)
	gone := l.segments
	l.hideFrom(nil, next, min(l.logStart.Load(), r.offset))
	if err := l.unmarkNoGaps(); err != nil {
		return err
	}
	for n := len(gone) - 1; n >= 0; n-- {
		if err := l.deleteSegment(gone[n], true); err != nil {
			return err
		}
	}
	if err := r.resetState(); err != nil {
		return err
	}
	if err := l.env.FS.Rename(tmp, next.Path()); err != nil {
		return err
	}
	l.viewMu.Lock()
	l.tier.setRemote(r.remote)
	l.tier.lowerUploaded(0)
	l.unstable.update(l.producers)
	l.publishOffsets(r.logStart, r.offset, r.offset)
	l.durable.Store(r.offset)
	l.commits.SetEnd(r.offset)
	l.viewMu.Unlock()
	// The directory too: the next commit round may be journaled, or may never come.
	return l.dir().Sync(1, disk.NamesTargets([]disk.SyncTarget{{Dir: l.dir().Path}}, l.path, true, true)...)
}

// prepareRemote durably writes the file of the remote part, if there is one, under its temporary name.
func (r restart) prepareRemote() error {
	l := r.by.log
	if r.remote == nil {
		return nil
	}
	file := disk.SyncTarget{Path: filepath.Join(l.path, ondisk.RemotePartFile+ondisk.TmpSuffix)}
	stored := *r.remote
	stored.Producers, _ = producer.SplitSnapshot(r.remote.Producers)
	if err := vfs.WriteFile(l.env.FS, file.Path, stored.Encode()); err != nil {
		return err
	}
	return file.Sync(l.env.FS)
}

// resetState replaces the leader epochs, the producer state and the file of the remote part, while the
// directory has no segment. appendMu is held.
func (r restart) resetState() error {
	l := r.by.log
	l.epochs.clear()
	// After a crash, the last epoch in the file would pass for that of expired records.
	if err := l.env.FS.Remove(filepath.Join(l.path, ondisk.LeaderEpochFile)); err == nil {
		if err := l.env.FS.SyncDir(l.path); err != nil {
			return err
		}
	} else if !vfs.IsNotExist(err) {
		return err
	}
	if err := l.snapshots.removeAll(l.env.FS, l.path); err != nil {
		return err
	}
	l.producers.Clear(r.offset)
	l.producers.SnapshotAt = -1
	if r.remote == nil {
		return l.storeRemote(nil)
	}
	l.epochs.prepend(r.remote.Epochs)
	l.epochs.truncateFromStart(r.remote.Start)
	// No old snapshot may come back after a crash. And the directory must not be lost, or a replay of
	// the commit journal would recreate it with records and no remote part.
	fsys := l.env.FS
	if err := errors.Join(fsys.SyncDir(l.path), fsys.SyncDir(l.dir().Path)); err != nil {
		return err
	}
	path := filepath.Join(l.path, ondisk.RemotePartFile)
	if err := fsys.Rename(path+ondisk.TmpSuffix, path); err != nil {
		return err
	}
	return errors.Join(fsys.SyncDir(l.path), r.restoreProducers())
}

// restoreProducers takes the producer state from the snapshot of the remote part. It stores
// the snapshot if it can, because the file of the remote part has only the newest batches. appendMu is held.
func (r restart) restoreProducers() error {
	l := r.by.log
	if err := l.producers.Restore(r.remote.Producers, r.offset); err != nil || l.producers.Len() == 0 {
		return err
	}
	l.estimateActivity()
	if err := l.snapshot(); disk.IsFailure(err) {
		return err
	}
	return nil
}
