package engine

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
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
// Errors: partlog.ErrMoveLater, ErrStorage, ErrCorrupt, ErrLogClosed.
func (f *futureLog) promote() error {
	l, m := f.log, f.m
	// From here on the log is changed only by appends, and they bypass the journal.
	if m.cleaner.Working(l.Log) {
		return partlog.ErrMoveLater
	}
	err := l.WhileAlone(f.promoteAlone)
	if err != nil && f.next < len(f.segments) { // a deletion of the log does not wait for the move
		err = f.passFailed(f.segments[f.next].From.Base, err)
	}
	if err != nil {
		return err
	}
	if l.SharedConfig().ErasesInTime() { // no later erasure reaches that journal
		f.from.RenewJournal()
	}
	m.env.LogBackgroundError(errors.Join(
		f.from.discardDir(f.tp, departedPath(f.tp, f.from, f.to), l.SharedConfig().FileDeleteDelayMs), f.to.forgetArrival(f.tp)))
	return nil
}

// promoteAlone is the part of promote that runs in Moving.WhileAlone.
func (f *futureLog) promoteAlone() error {
	l := f.log
	if len(f.m.deletingLogs(f.tp)) > 0 { // another log may have the name in the target
		return partlog.ErrMoveLater
	}
	resume, err := f.from.SuspendJournal([]*Log{l.Log}) // or a replay would recreate the log in the source directory
	if err != nil {
		return err
	}
	defer resume()
	if err := f.from.Committer.Flush(); err != nil { // so that the journal no longer refers to the log
		return err
	}
	f.to.NoteFlushPolicy(f.tp.Topic, l.SharedConfig())
	if err := f.prepare(); err != nil {
		return err
	}
	end, err := l.WhileStopped(f.switchDirs)
	if err != nil {
		return err
	}
	return l.Finish(end)
}

// prepare does all that can be done while appends continue.
func (f *futureLog) prepare() error {
	l := f.log
	for _, at := range f.copied.Snapshots { // of an earlier attempt: the log may have been truncated since
		if err := f.m.fs.Remove(partlog.SnapshotPath(f.path, at)); err != nil {
			return f.writeFailed(err)
		}
	}
	f.copied.Snapshots = nil
	catchUp := func() error {
		state, err := l.State()
		if err != nil {
			return err
		}
		return f.catchUp(state)
	}
	id, _ := l.TopicID() // a log that was created or reopened has one
	if err := ondisk.WriteTopicID(f.m.fs, f.path, id); err != nil {
		return f.writeFailed(err)
	}
	if err := (&disk.SyncTarget{Path: filepath.Join(f.path, ondisk.PartitionMetadataFile)}).Sync(f.m.fs); err != nil {
		return f.writeFailed(err)
	}
	if err := f.copyRemote(); err != nil {
		return err
	}
	if err := catchUp(); err != nil {
		return err
	}
	offsets := ondisk.LogOffsets{
		RecoveryPoint: f.segments[len(f.segments)-1].End(), LogStart: l.CheckpointStart(), HighWatermark: l.HighWatermark(),
		Cleaned: f.from.CleanedTo(f.tp),
	}
	// The directory of a log that was never synced could vanish in a crash, and the target's entries would then report it missing.
	if err := f.from.SyncNames(); err != nil {
		return err
	}
	if err := f.to.noteArrival(f.tp, offsets, l.Err); err != nil {
		return err
	}
	return catchUp()
}

// catchUp makes the copy equal to state, durably.
func (f *futureLog) catchUp(state partlog.CopyState) error {
	if err := f.beginPass(state.Segments); err != nil {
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
func (f *futureLog) copySmallFiles(state partlog.CopyState) (err error) {
	fsys := f.m.fs
	files := []disk.SyncTarget{{Dir: f.path}}
	write := func(name string, b []byte) error {
		files = append(files, disk.SyncTarget{Path: filepath.Join(f.path, name)})
		return vfs.WriteFile(fsys, filepath.Join(f.path, name), b)
	}
	for _, at := range state.Snapshots {
		i, copied := slices.BinarySearch(f.copied.Snapshots, at)
		if copied {
			continue
		}
		name := ondisk.OffsetFileName(at) + ondisk.SnapshotSuffix
		b, err := vfs.ReadFile(fsys, filepath.Join(f.from.Path, f.tp.String(), name), ondisk.MaxCheckpointBytes)
		if vfs.IsNotExist(err) { // deleted meanwhile
			continue
		}
		if err != nil {
			return f.log.ReadError(err)
		}
		if err := write(name, b); err != nil {
			return f.writeFailed(err)
		}
		f.copied.Snapshots = slices.Insert(f.copied.Snapshots, i, at)
	}
	if !bytes.Equal(state.Epochs, f.copied.Epochs) {
		err = write(ondisk.LeaderEpochFile, state.Epochs)
	}
	switch {
	case err != nil, bytes.Equal(state.FirstCopy, f.copied.FirstCopy):
	case state.FirstCopy == nil:
		err = fsys.Remove(filepath.Join(f.path, ondisk.FirstCopyFile))
	default:
		err = write(ondisk.FirstCopyFile, state.FirstCopy)
	}
	if err == nil {
		err = f.to.SyncFiles(files)
	}
	f.copied.Epochs, f.copied.FirstCopy = state.Epochs, state.FirstCopy
	return f.writeFailed(err)
}

// switchDirs completes the copy of the stopped log, and renames both directories.
func (f *futureLog) switchDirs(state partlog.CopyState) error {
	if err := f.catchUp(state); err != nil {
		return err
	}
	if err := errors.Join(f.m.movable(f.log.Log), f.to.Offline()); err != nil {
		return err
	}
	return segment.Replace(state.Segments, f.renameDirs)
}

// renameDirs renames both directories, and installs the copy.
func (f *futureLog) renameDirs() (err error) {
	if err := f.renameSource(); err != nil {
		return err
	}
	l := f.log
	fsys, path := f.m.fs, filepath.Join(f.to.Path, f.tp.String())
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
	l.Relocate(f.to.Dir, segments, f.copied.Snapshots)
	return nil
}

// renameSource commits the move.
func (f *futureLog) renameSource() error {
	fsys, path := f.m.fs, filepath.Join(f.from.Path, f.tp.String())
	err := fsys.Rename(path, departedPath(f.tp, f.from, f.to))
	if vfs.IsDiskFull(err) {
		return f.from.WriteFailed(err)
	}
	f.committed = true
	if err == nil {
		err = fsys.SyncDir(f.from.Path)
	}
	if err != nil {
		return f.from.Fail(fmt.Errorf("rename %s: %w", path, err))
	}
	return nil
}

// copyRemote gives the copy the log's remote part.
func (f *futureLog) copyRemote() error {
	part, err := f.log.RemotePart()
	if err != nil {
		return err
	}
	if part == nil && !f.copiedRemote {
		return nil
	}
	f.copiedRemote = true
	return f.writeFailed(ondisk.StoreRemotePart(f.m.fs, f.path, part))
}
