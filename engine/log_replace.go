package engine

import (
	"fmt"
	"slices"

	"kserver/engine/internal/compact"
	"kserver/engine/internal/segment"
)

// Compaction and moves work on a view of the log, without its locks. Here the log accepts or rejects their results.

// swapIn durably replaces the consecutive segments in old with a compacted segment, which must be
// durable under its temporary names. Existing Ranges keep reading the old segments; new reads find the
// new one. If the swap is refused, the segment is discarded. The error is then ErrStorage, or
// errCleaningAborted if Log.cleanAborts no longer equals aborts or one of the old segments is gone.
func (l *Log) swapIn(s *segment.Segment, old []*segment.Segment, aborts int64) error {
	resume, err := l.suspendJournal()
	if err != nil {
		s.DiscardCleaned()
		return err
	}
	defer resume()
	defer holdFiles(l)()
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	at, err := l.swappable(old, aborts)
	if err == nil {
		err = l.dropTxnChecksums(old)
	}
	if err == nil {
		err = l.cleanedWriteError(compact.DecideSwap(l.m.fs, s))
	}
	if err != nil {
		s.DiscardCleaned()
		return err
	}
	defer s.Release()
	return s.RenameCleaned(func() error {
		l.viewMu.Lock()
		l.segments = slices.Concat(l.segments[:at], []*segment.Segment{s}, l.segments[at+len(old):])
		l.recent.clear() // the cached positions may refer to the old segments
		l.viewMu.Unlock()
		for _, o := range old {
			o.Abandon() // so that no reader reopens them by name
		}
		gone, err := compact.RenameSwapped(l.m.fs, s, old)
		if err != nil {
			return l.dir().Fail(fmt.Errorf("compaction of %s: %w", l.tp, err))
		}
		l.dir().Remove(msDuration(l.cfg.Load().FileDeleteDelayMs), gone...)
		return nil
	})
}

// swappable finds the old segments among those of the log. appendMu is held.
func (l *Log) swappable(old []*segment.Segment, aborts int64) (at int, err error) {
	if err := l.usableLocked(); err != nil {
		return 0, err
	}
	at = slices.Index(l.segments, old[0])
	if l.cleanAborts.Load() != aborts || at < 0 || at+len(old) >= len(l.segments) || !slices.Equal(l.segments[at:at+len(old)], old) {
		return 0, errCleaningAborted
	}
	return at, nil
}

// copyState is what a copy must contain to equal a log at one moment.
type copyState struct {
	segments  []*segment.Segment
	snapshots []int64
	epochs    []byte // the contents of the leader epoch file
	firstCopy int32
}

// stateToCopy returns the log's state. It leaves out a snapshot at the log end, which may be rewritten.
func (l *Log) stateToCopy() (copyState, error) {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	state, err := l.stateToCopyLocked()
	state.snapshots = slices.DeleteFunc(state.snapshots, func(at int64) bool { return at >= l.logEnd.Load() })
	return state, err
}

func (l *Log) stateToCopyLocked() (copyState, error) {
	return copyState{l.segmentList(), slices.Clone(l.snapshots.offsets), l.epochs.encode(), l.firstCopy.Load()}, l.usableLocked()
}

// stay keeps the log in its directory, for an operation that uses the directory outside of appendMu. Calls may nest. A
// sync.RWMutex would do the same, but makes every log larger.
func (l *Log) stay() (release func()) {
	for n := l.stays.Load(); n >= 0; n = l.stays.Load() {
		if l.stays.CompareAndSwap(n, n+1) {
			return func() { l.stays.Add(-1) }
		}
	}
	l.m.mover.alone.Lock()
	defer l.m.mover.alone.Unlock()
	return l.stay()
}

// whileAlone calls f while callers of stay wait. It returns errMoveLater if there is one already.
func (l *Log) whileAlone(f func() error) error {
	l.m.mover.alone.Lock()
	defer l.m.mover.alone.Unlock()
	if !l.stays.CompareAndSwap(0, -1) {
		return errMoveLater
	}
	defer l.stays.Store(0)
	return f()
}

// whileStopped calls f while the log has no append, commit round or checkpoint. It returns the log end offset.
func (l *Log) whileStopped(f func(copyState) error) (end int64, err error) {
	defer holdFiles(l)()
	defer l.dir().committer.Exclude()()
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	state, err := l.stateToCopyLocked()
	if err != nil {
		return 0, err
	}
	return l.logEnd.Load(), f(state)
}

// relocate gives the log the durable copy of its files in another directory. It is called within whileStopped.
func (l *Log) relocate(to *logDir, segments []*segment.Segment, snapshots []int64) {
	l.path, l.snapshots.offsets, l.changed, l.contiguousFrom = segments[0].Dir(), snapshots, true, noOffset
	l.viewMu.Lock()
	l.segments = segments
	l.viewMu.Unlock()
	l.commits.Reset(l.logEnd.Load())
	l.dir().committer.HandOver(&l.commits, to.committer)
	l.home.Store(to)
}
