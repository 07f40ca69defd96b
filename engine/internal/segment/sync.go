package segment

import (
	"errors"
	"syscall"

	"kserver/engine/vfs"
)

// The bytes of a segment go through these states. Its log file stays open while any are dirty or only in the journal, because a
// descriptor that is opened later may not report an earlier writeback error.
//
//	--MarkDirty--> dirty --MarkCaptured--> in a commit, which has a pin --Commit--> durable
//	in a commit --MarkJournaled--> only in the journal --MarkFlushed--> durable in the segment
//
// The caller serializes these transitions.

// MarkDirty notes a write, and reports whether it is the first since MarkCaptured.
func (s *Segment) MarkDirty() (first bool) { return !s.dirty.Swap(true) }

// Dirty reports whether there was a write since MarkCaptured.
func (s *Segment) Dirty() bool { return s.dirty.Load() }

// MarkCaptured notes that the caller, which has a pin, makes all bytes durable.
func (s *Segment) MarkCaptured() { s.dirty.Store(false) }

// Commit notes that the bytes below a position are durable, in the segment or in the journal.
func (s *Segment) Commit(position int64) { s.committed.Store(uint32(max(s.Committed(), position))) }

// Committed returns the position up to which the bytes are durable.
func (s *Segment) Committed() int64 { return int64(s.committed.Load()) }

// Durable reports whether all bytes are.
func (s *Segment) Durable() bool { return s.Committed() >= s.Size() }

// MarkJournaled notes that a journal frame has bytes of the segment, and reports whether it is the first since MarkFlushed.
func (s *Segment) MarkJournaled(frame uint64) (first bool) { return s.frame.Swap(frame) == 0 }

// Frame returns the newest journal frame since MarkFlushed, or 0.
func (s *Segment) Frame() uint64 { return s.frame.Load() }

// MarkFlushed notes that the segment needs no journal frame.
func (s *Segment) MarkFlushed() { s.frame.Store(0) }

// Sync makes what was written to the log file durable; a segment without a file has nothing to sync.
func (s *Segment) Sync() error {
	f, err := s.Acquire()
	if vfs.IsNotExist(err) {
		return nil
	}
	if err != nil {
		return err
	}
	defer s.Release()
	return s.await(f.Sync)
}

// BeginSync lets the caller sync the log file of the pinned segment, together with other files. The caller must call EndSync, also
// after an error. Only one goroutine at a time may do so for several segments.
func (s *Segment) BeginSync() (vfs.File, error) {
	if s.syncMu.Lock(); s.syncFailed {
		return nil, errSyncFailed
	}
	return s.File(), nil
}

// TryBeginSync is BeginSync for a caller that cannot wait. If it returns false, no EndSync follows.
func (s *Segment) TryBeginSync() bool {
	if !s.syncMu.TryLock() {
		return false
	}
	failed := s.syncFailed
	if failed {
		s.syncMu.Unlock()
	}
	return !failed
}

// EndSync takes the result of that sync.
func (s *Segment) EndSync(err error) {
	s.syncFailed = s.syncFailed || err != nil
	s.syncMu.Unlock()
}

// await runs a call that waits for writes of the log file.
func (s *Segment) await(call func() error) error {
	s.syncMu.Lock()
	defer s.syncMu.Unlock()
	return s.awaitLocked(call)
}

func (s *Segment) awaitLocked(call func() error) error {
	if s.syncFailed {
		return errSyncFailed
	}
	err := call()
	s.syncFailed = err != nil
	return err
}

var errSyncFailed = errors.New("an earlier write of the segment has failed")

// AwaitsWriteback returns the bytes that were appended since the last writeback.
func (s *Segment) AwaitsWriteback() int64 { return s.Size() - int64(s.writtenBack.Load()) }

// WrittenBack returns the position up to which writeback has been started.
func (s *Segment) WrittenBack() int64 { return int64(s.writtenBack.Load()) }

// MarkWrittenBack sets that position.
func (s *Segment) MarkWrittenBack(position int64) { s.writtenBack.Store(uint32(position)) }

// QueueWriteback notes that the segment waits for writeback. It returns false if it does so already.
func (s *Segment) QueueWriteback() (first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	first, s.writebackDue = !s.writebackDue, true
	return first
}

// DequeueWriteback undoes QueueWriteback.
func (s *Segment) DequeueWriteback() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writebackDue = false
}

// WriteBack makes a writeback call of package pagecache for the bytes [from, to) of the pinned segment. The call may consume the
// report of a failed write, so its failure counts as a failed sync.
func (s *Segment) WriteBack(from, to int64, call func(fd int, off, n int64) error) error {
	fd := s.File().Fd()
	if fd < 0 || from >= to {
		return nil
	}
	return s.await(func() error {
		err := call(fd, from, to-from)
		if errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
			return nil // the call is not supported here
		}
		return err
	})
}
