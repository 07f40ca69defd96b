package engine

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"kserver/engine/index"
	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
)

// promote makes the copy the log. Each of these steps is durable before the next:
//
//	target: the copy and its checkpoint entries are complete
//	source: t-0                    -> t-0.<target id>-stray   the move is committed
//	target: t-0.<source id>-future -> t-0
//	source: t-0.<target id>-stray  -> t-0.<id>-delete
//
// So a partition never has two directories, and a crash leaves either the source, or a complete copy that
// finishMoves recognizes. Appends to the log, and commits in the source directory, wait only for the
// last bytes to be copied and for the first two renames.
//
// Errors: errMoveLater, ErrStorage, ErrCorrupt, ErrLogClosed.
func (f *futureLog) promote() error {
	l, m := f.log, f.log.m
	// From here on the log is changed only by appends, and they bypass the journal.
	if m.cleaner.working(l) {
		return errMoveLater
	}
	err := l.whileAlone(f.promoteAlone)
	if errors.Is(err, index.ErrDamaged) {
		if err = l.repairTxnIndexes(f.segments[f.next].From.Base); err == nil {
			err = errMoveLater
		}
	}
	if err != nil {
		return err
	}
	if l.cfg.Load().erasesInTime() { // no later erasure reaches that journal
		f.from.renewJournal()
	}
	m.logBackgroundError(errors.Join(
		f.from.discardDir(l.tp, departedPath(l.tp, f.from, f.to), l.cfg.Load().FileDeleteDelayMs), f.to.forgetArrival(l.tp)))
	return nil
}

// promoteAlone is the part of promote that runs in Log.whileAlone.
func (f *futureLog) promoteAlone() error {
	l := f.log
	if len(l.m.deletingLogs(l.tp)) > 0 { // another log may have the name in the target
		return errMoveLater
	}
	resume, err := l.suspendJournal() // or a replay would recreate the log in the source directory
	if err != nil {
		return err
	}
	defer resume()
	if err := f.from.committer.Flush(); err != nil { // so that the journal no longer refers to the log
		return err
	}
	f.to.noteFlushPolicy(l.tp.Topic, l.cfg.Load())
	if err := f.prepare(); err != nil {
		return err
	}
	end, err := l.whileStopped(f.switchDirs)
	if err != nil {
		return err
	}
	if err := f.to.Offline(); err != nil { // its committer may have failed its logs before this one arrived
		l.fail(err)
		return err
	}
	l.advanceDurable(end)
	return nil
}

// prepare does all that can be done while appends continue.
func (f *futureLog) prepare() error {
	l := f.log
	for _, at := range f.copied.snapshots { // of an earlier attempt: the log may have been truncated since
		if err := l.m.fs.Remove(snapshotPath(f.path, at)); err != nil {
			return f.writeFailed(err)
		}
	}
	f.copied.snapshots = nil
	catchUp := func() error {
		state, err := l.stateToCopy()
		if err != nil {
			return err
		}
		return f.catchUp(state)
	}
	id, _ := l.TopicID() // a log that was created or reopened has one
	if err := ondisk.WriteTopicID(l.m.fs, f.path, id); err != nil {
		return f.writeFailed(err)
	}
	if err := (&disk.SyncTarget{Path: filepath.Join(f.path, ondisk.PartitionMetadataFile)}).Sync(l.m.fs); err != nil {
		return f.writeFailed(err)
	}
	if err := f.copyRemote(); err != nil {
		return err
	}
	if err := catchUp(); err != nil {
		return err
	}
	offsets := ondisk.LogOffsets{
		RecoveryPoint: f.segments[len(f.segments)-1].End(), LogStart: l.orderedStart(), HighWatermark: l.highWatermark.Load(),
		Cleaned: f.from.cleanedTo(l.tp),
	}
	if err := f.to.noteArrival(l.tp, offsets, l.Err); err != nil {
		return err
	}
	return catchUp()
}

// catchUp makes the copy equal to state, durably.
func (f *futureLog) catchUp(state copyState) error {
	if err := f.beginPass(state.segments); err != nil {
		return err
	}
	for ; f.next < len(f.segments); f.next++ {
		c := f.segments[f.next]
		for c.Left() > 0 {
			if err := f.copyChunk(c, maxMoveChunk); err != nil {
				return err
			}
		}
		if !c.Complete() {
			if err := f.syncSegment(c); err != nil {
				return err
			}
		}
	}
	return f.copySmallFiles(state)
}

// copySmallFiles durably copies the producer snapshots, the leader epochs and the first-copy mark, as far
// as they have changed since the last call.
func (f *futureLog) copySmallFiles(state copyState) (err error) {
	l, fsys := f.log, f.log.m.fs
	work := checkpointWork{files: []disk.SyncTarget{{Dir: f.path}}}
	write := func(name string, b []byte) error {
		work.files = append(work.files, disk.SyncTarget{Path: filepath.Join(f.path, name)})
		return vfs.WriteFile(fsys, filepath.Join(f.path, name), b)
	}
	for _, at := range state.snapshots {
		i, copied := slices.BinarySearch(f.copied.snapshots, at)
		if copied {
			continue
		}
		name := ondisk.OffsetFileName(at) + ondisk.SnapshotSuffix
		b, err := vfs.ReadFile(fsys, filepath.Join(f.from.Path, l.tp.String(), name), ondisk.MaxCheckpointBytes)
		if vfs.IsNotExist(err) { // deleted meanwhile
			continue
		}
		if err != nil {
			return l.readFailed(err)
		}
		if err := write(name, b); err != nil {
			return f.writeFailed(err)
		}
		f.copied.snapshots = slices.Insert(f.copied.snapshots, i, at)
	}
	if !bytes.Equal(state.epochs, f.copied.epochs) {
		err = write(ondisk.LeaderEpochFile, state.epochs)
	}
	switch {
	case err != nil, state.firstCopy == f.copied.firstCopy:
	case state.firstCopy == noFirstCopy:
		err = fsys.Remove(filepath.Join(f.path, ondisk.FirstCopyFile))
	default:
		err = write(ondisk.FirstCopyFile, firstCopyMark(state.firstCopy))
	}
	if err == nil {
		err = work.sync(f.to)
	}
	f.copied.epochs, f.copied.firstCopy = state.epochs, state.firstCopy
	return f.writeFailed(err)
}

// switchDirs completes the copy of the stopped log, and renames both directories.
func (f *futureLog) switchDirs(state copyState) error {
	if err := f.catchUp(state); err != nil {
		return err
	}
	if err := errors.Join(f.log.movable(), f.to.Offline()); err != nil {
		return err
	}
	return segment.Replace(state.segments, f.renameDirs)
}

// renameDirs renames both directories, and installs the copy.
func (f *futureLog) renameDirs() (err error) {
	if err := f.renameSource(); err != nil {
		return err
	}
	l := f.log
	fsys, path := l.m.fs, filepath.Join(f.to.Path, l.tp.String())
	if err = fsys.Rename(f.path, path); err == nil {
		err = fsys.SyncDir(f.to.Path)
	}
	if err != nil { // the log goes offline with its new directory
		_ = f.to.Fail(fmt.Errorf("rename %s: %w", f.path, err))
	}
	segments := make([]*segment.Segment, len(f.segments))
	for i, c := range f.segments {
		segments[i] = c.Finish(path)
	}
	f.segments = nil
	l.relocate(f.to, segments, f.copied.snapshots)
	return nil
}

// renameSource commits the move.
func (f *futureLog) renameSource() error {
	l, fsys := f.log, f.log.m.fs
	err := fsys.Rename(l.path, departedPath(l.tp, f.from, f.to))
	if vfs.IsDiskFull(err) {
		return f.from.WriteFailed(err)
	}
	f.committed = true
	if err == nil {
		err = fsys.SyncDir(f.from.Path)
	}
	if err != nil {
		return f.from.Fail(fmt.Errorf("rename %s: %w", l.path, err))
	}
	return nil
}

// copyRemote gives the copy the log's remote part, which does not change during Log.whileAlone.
func (f *futureLog) copyRemote() (err error) {
	l := f.log
	var part *ondisk.RemotePart
	if r := l.tier.remote(); r != nil && !r.presumed {
		if part, err = ondisk.ReadRemotePart(l.m.fs, filepath.Join(f.from.Path, l.tp.String())); err != nil {
			return l.readFailed(err)
		}
	}
	if part == nil && !f.copiedRemote {
		return nil
	}
	f.copiedRemote = true
	return f.writeFailed(storeRemotePart(l.m.fs, f.path, part))
}
