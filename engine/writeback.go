package engine

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"kserver/engine/vfs"
	"kserver/pagecache"
)

// Writeback of a segment starts once this many bytes were appended since its last writeback.
const (
	// journaledWriteback is the threshold for journaled segments. It keeps writeback in step with
	// appends, so that journal flushes have little left to sync. It also bounds the I/O that a small
	// round may wait for: at 8 MB/s in 4 KiB requests over 16 partitions, p99 was the same for 16 to
	// 64 KiB and doubled at 256 KiB.
	journaledWriteback = 64 << 10
	// writebackRounds raises the threshold to the bytes written in this many commit rounds, if that is
	// larger. Fewer, larger writes leave the device more time for commits. With 16 KiB batches at full
	// speed, a value of 8 raised throughput by 15 % at the same p99. A value of 32 added no throughput and
	// nearly doubled p99.
	writebackRounds = 8
	// relaxedWriteback is the threshold for topics that sync only occasionally (flush.messages,
	// flush.ms), to keep those syncs short. Topics that never sync leave writeback to the kernel.
	relaxedWriteback = 8 << 20
)

// scheduleWriteback queues a segment for writeback if the waiting bytes have reached the threshold,
// enough. The keeper makes the system call because it can block, which appends and commit rounds must
// not.
func (k *journalKeeper) scheduleWriteback(s *LogSegment, enough int64) {
	if s.size.Load()-s.writtenBack.Load() < enough || s.writebackDue.Swap(true) {
		return
	}
	k.mu.Lock()
	k.writebackQueue = append(k.writebackQueue, s)
	k.mu.Unlock()
	k.wakeUp()
}

// startWriteback starts writeback for the queued segments. It returns false if there were none.
func (k *journalKeeper) startWriteback() bool {
	k.mu.Lock()
	segments := k.writebackQueue
	k.writebackQueue = nil
	k.mu.Unlock()
	for _, s := range segments {
		// The kernel may report a write error only once, so act on it now. Other errors mean that the
		// call is not supported here.
		if err := s.startWriteback(); errors.Is(err, syscall.EIO) || vfs.IsDiskFull(err) {
			k.d.fail(fmt.Errorf("writeback of %s.log: %w", s.prefix(), err))
		}
	}
	return len(segments) > 0
}

// startWriteback asks the kernel to write the full pages appended since the last call.
func (s *LogSegment) startWriteback() error {
	s.writebackDue.Store(false)
	f, err := s.acquire()
	if err != nil {
		return nil // deleted, or the next user of the segment will get the error
	}
	defer s.release()
	page := int64(os.Getpagesize())
	from, to := s.writtenBack.Load(), s.size.Load()/page*page
	s.writtenBack.Store(to)
	if fd := f.Fd(); fd >= 0 && from < to {
		return pagecache.StartWriteback(fd, from, to-from)
	}
	return nil
}
