package engine

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// noFirstCopy is the value of Log.firstCopy for a log without a first-copy mark (ondisk.FirstCopyFile).
const noFirstCopy = -2

// UnknownCopyEpoch marks a copy that cannot rely on any leader to have kept tombstones for it.
const UnknownCopyEpoch = -1

// FirstCopy returns the leader epoch of BeginFirstCopy, also after a restart, or UnknownCopyEpoch if
// the mark is damaged. marked is false if there is no mark.
func (l *Log) FirstCopy() (epoch int32, marked bool) {
	if l.ensureLoaded() != nil {
		return UnknownCopyEpoch, false
	}
	epoch = l.firstCopy.Load()
	return max(epoch, UnknownCopyEpoch), epoch != noFirstCopy
}

// BeginFirstCopy durably marks the log as an unfinished copy in the writer's epoch. That of an
// unreplicated log is UnknownCopyEpoch.
//
// Errors: ErrFencedEpoch, ErrStorage, ErrLogClosed.
func (w Writer) BeginFirstCopy() error {
	l, epoch := w.log, w.epoch
	if current, marked := l.FirstCopy(); marked && current == epoch {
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
		return fsys.SyncDir(l.dir().path)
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
	if _, marked := l.FirstCopy(); !marked {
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

// syncUncommitted syncs the segments with bytes that no commit round has made durable yet. It also
// syncs their directory entries. appendMu is held.
func (l *Log) syncUncommitted() error {
	l.viewMu.Lock()
	segments := slices.DeleteFunc(slices.Clone(l.segments), func(s *LogSegment) bool { return s.committed >= s.size.Load() })
	l.viewMu.Unlock()
	if len(segments) == 0 {
		return nil
	}
	for _, s := range segments {
		if err := s.syncLog(); err != nil {
			return err
		}
	}
	return l.m.cfg.FS.SyncDir(l.path)
}

// setFirstCopy changes the mark, first on disk by calling write, then in memory.
func (w Writer) setFirstCopy(epoch int32, write func(fsys vfs.FS, path string) error) error {
	l := w.log
	if err := l.ensureLoaded(); err != nil {
		return err
	}
	return w.locked(func() error {
		switch err := write(l.m.cfg.FS, filepath.Join(l.path, ondisk.FirstCopyFile)); {
		case isDiskFailure(err), vfs.IsDiskFull(err):
			return l.writeFailed(nil, 0, err)
		case err != nil:
			return fmt.Errorf("%w: %s of %s: %w", ErrStorage, ondisk.FirstCopyFile, l.tp, err)
		}
		l.firstCopy.Store(epoch)
		return nil
	})
}

// readFirstCopy returns the epoch stored in an existing mark, or UnknownCopyEpoch if the mark cannot
// be read. appendMu is held.
func (l *Log) readFirstCopy() int32 {
	b, err := vfs.ReadFile(l.m.cfg.FS, filepath.Join(l.path, ondisk.FirstCopyFile), ondisk.MaxPropertiesBytes)
	if err != nil {
		return UnknownCopyEpoch
	}
	epoch, err := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 31)
	if err != nil {
		return UnknownCopyEpoch
	}
	return int32(epoch)
}
