package partlog

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// The values of Log.firstCopy that are not leader epochs.
const (
	noFirstCopy = -2 // there is no mark (ondisk.FirstCopyFile)
	shortMark   = -1 // the mark of MarkMaybeShort, or a damaged one
)

// CompletenessState says what a log knows about the records that it lacks.
type CompletenessState int8

const (
	// Complete means that the log lacks at most the newest records, as any follower may.
	Complete CompletenessState = iota
	// NeverWritten means that the log has never had a record, though it may know a log start offset. A log
	// whose records have all expired is Complete: it still has their last leader epoch.
	NeverWritten
	// Copying means that the log began empty, and its copy from a leader or from a backup has not ended.
	Copying
	// MaybeShort means that the log may have lost records that it once had.
	MaybeShort
)

// Completeness is what a log's files say about whether it has all its records. It survives a restart.
type Completeness struct {
	State CompletenessState
	// Epoch is the leader epoch in which a Copying log began its copy.
	Epoch int32
	// LedSince is set if a Copying log has records of a later epoch. It can only have written them as the leader.
	LedSince bool
	// Replaced is set if a NeverWritten log is marked as MaybeShort: it stands in for a log that may have had records.
	Replaced bool
}

// Partial reports whether the log has nothing but an unfinished copy.
func (c Completeness) Partial() bool { return c.State == Copying && !c.LedSince }

// Completeness loads the log and interprets its first-copy mark. A log that cannot be loaded is MaybeShort.
func (l *Log) Completeness() Completeness {
	if l.awaitLoaded() != nil {
		return Completeness{State: MaybeShort}
	}
	switch mark := l.firstCopy.Load(); {
	case mark >= 0:
		return Completeness{State: Copying, Epoch: mark, LedSince: l.epochs.latest() > mark}
	case l.logEnd.Load() == l.logStart.Load() && l.epochs.latest() < 0:
		return Completeness{State: NeverWritten, Replaced: mark == shortMark}
	case mark == shortMark:
		return Completeness{State: MaybeShort}
	}
	return Completeness{State: Complete}
}

// MarkMaybeShort durably makes the log MaybeShort, or Replaced for as long as it is NeverWritten.
//
// Errors: ErrFencedEpoch, ErrStorage, ErrLogClosed.
func (w Writer) MarkMaybeShort() error { return w.mark(shortMark) }

// BeginFirstCopy durably makes the log Copying in the writer's epoch.
//
// Errors: ErrFencedEpoch, ErrStorage, ErrLogClosed.
func (w Writer) BeginFirstCopy() error { return w.mark(w.epoch) }

func (w Writer) mark(epoch int32) error {
	l := w.log
	if l.awaitLoaded() == nil && l.firstCopy.Load() == epoch {
		return w.Err()
	}
	if err := l.createDir(); err != nil {
		return err
	}
	return w.setFirstCopy(epoch, func(fsys vfs.FS, path string) error {
		if err := vfs.ReplaceFileDurably(fsys, l.path, path, firstCopyMark(epoch)); err != nil {
			return err
		}
		// Otherwise a replay of the commit journal could recreate the directory with records and no mark.
		return fsys.SyncDir(l.dir().Path)
	})
}

// firstCopyMark returns the contents of ondisk.FirstCopyFile.
func firstCopyMark(epoch int32) []byte { return fmt.Appendf(nil, "%d\n", epoch) }

// EndFirstCopy removes the mark durably, if there is one. It syncs the log first, regardless of
// flush.messages: a power loss must not leave a part of the copy without the mark.
//
// Errors: ErrFencedEpoch, ErrStorage, ErrLogClosed.
func (w Writer) EndFirstCopy() error {
	l := w.log
	if l.awaitLoaded() != nil || l.firstCopy.Load() == noFirstCopy {
		return w.Err()
	}
	return w.setFirstCopy(noFirstCopy, func(fsys vfs.FS, path string) error {
		if err := l.syncUncommitted(); err != nil {
			return err
		}
		if err := fsys.Remove(path); err != nil && !vfs.IsNotExist(err) {
			return err
		}
		return fsys.SyncDir(l.path)
	})
}

// setFirstCopy changes the mark, first on disk by calling write, then in memory.
func (w Writer) setFirstCopy(epoch int32, write func(fsys vfs.FS, path string) error) error {
	l := w.log
	if err := l.Load(); err != nil {
		return err
	}
	return w.locked(func() error {
		switch err := write(l.env.FS, filepath.Join(l.path, ondisk.FirstCopyFile)); {
		case disk.IsFailure(err), vfs.IsDiskFull(err):
			return l.appendFailed(err)
		case err != nil:
			return fmt.Errorf("%w: %s of %s: %w", ErrStorage, ondisk.FirstCopyFile, l.tp, err)
		}
		l.firstCopy.Store(epoch)
		return nil
	})
}

// readFirstCopy returns the epoch stored in an existing mark, or shortMark if the mark cannot
// be read. appendMu is held.
func (l loader) readFirstCopy() int32 {
	b, err := vfs.ReadFile(l.env.FS, filepath.Join(l.path, ondisk.FirstCopyFile), ondisk.MaxPropertiesBytes)
	if err != nil {
		return shortMark
	}
	epoch, err := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 31)
	if err != nil {
		return shortMark
	}
	return int32(epoch)
}
