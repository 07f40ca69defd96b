package partlog

import (
	"slices"

	"kserver/engine/internal/commit"
	"kserver/engine/internal/place"
	"kserver/engine/internal/segment"
)

// committedLog implements commit.Owner.
type committedLog struct{ *Log }

func (l committedLog) Freeze(here place.Place) (commit.Frozen, error) {
	if !l.appendMu.LockFast(here) {
		return commit.Frozen{}, ErrWouldBlock
	}
	return commit.Frozen{End: l.logEnd.Load(), Dir: l.path, Deleted: l.access == accessDeleted}, nil
}

func (l committedLog) Thaw() { l.appendMu.Unlock() }

func (l committedLog) Committed() { l.advanceDurable(0) }

// NeedsOwnDevice holds for the metadata log: a voter cannot continue without records that it has acknowledged.
func (l committedLog) NeedsOwnDevice() bool { return l.env.isMetadata(l.tp) }

// requestCommit asks for a round that covers everything written so far.
func (l *Log) requestCommit() { l.dir().Committer.Request(&l.commits) }

// suspendJournal syncs the log's journaled data to its segments, invalidates its journal entries, and
// keeps the log out of the journal until resume is called. Callers must truncate, delete or replace
// segment data only in that interval, or a journal replay would restore the old bytes. It may wait for a
// commit round, so the caller must hold no log lock.
//
// Errors: ErrStorage, ErrLogClosed.
func (l *Log) suspendJournal() (resume func(), err error) { return l.dir().SuspendJournal([]*Log{l}) }

// SuspendJournal is like Log.suspendJournal for several logs, in one round.
func (d *Dir) SuspendJournal(logs []*Log) (resume func(), err error) {
	states := make([]*commit.State, len(logs))
	for i, l := range logs {
		states[i] = &l.commits
	}
	return d.Committer.Suspend(states)
}

// syncUncommitted syncs the segments with bytes that no commit round has made durable yet. It also
// syncs their directory entries. appendMu is held.
func (l *Log) syncUncommitted() error {
	segments := slices.DeleteFunc(slices.Clone(l.segments), func(s *segment.Segment) bool { return s.Durable() })
	if len(segments) == 0 {
		return nil
	}
	for _, s := range segments {
		if err := s.Sync(); err != nil {
			return err
		}
	}
	return l.env.FS.SyncDir(l.path)
}
