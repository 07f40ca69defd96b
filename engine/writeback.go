package engine

import (
	"errors"
	"fmt"
	"syscall"

	"kserver/engine/vfs"
	"kserver/pagecache"
)

// Writeback of a segment begins when so many bytes have come to it since it last did.
const (
	// journaledWriteback: so segments reach the device at the rate at which records come, and the syncs behind the commit
	// journal find little to do. It is the most that a small round may meet: of 8 MB/s in requests of 4 KiB over 16
	// partitions the p99 was the same with 16 to 64 KiB, and twice as much with 256 KiB.
	journaledWriteback = 64 << 10
	// writebackRounds: where rounds bring a segment more, its writeback waits for the bytes of so many.
	// Fewer and larger writes leave the device more time for rounds. With batches of 16 KiB at full
	// speed, 8 raised the rate by 15 % at the same p99; 32 added no rate and nearly doubled the p99.
	writebackRounds = 8
	// relaxedWriteback leaves little to the syncs of topics that have one only now and then (flush.messages, flush.ms).
	// Those that never have one leave writeback to the kernel.
	relaxedWriteback = 8 << 20
)

// behind has the writeback of a segment begin soon if enough has come to it. The system call can wait for the device, so
// neither appends nor rounds make it.
func (k *journalKeeper) behind(s *LogSegment, enough int64) {
	if s.size.Load()-s.writtenBack.Load() < enough || s.writebackDue.Swap(true) {
		return
	}
	k.mu.Lock()
	k.lagging = append(k.lagging, s)
	k.mu.Unlock()
	k.poke()
}

// startWriteback begins the writeback of the segments that have enough; false if there were none.
func (k *journalKeeper) startWriteback() bool {
	k.mu.Lock()
	segments := k.lagging
	k.lagging = nil
	k.mu.Unlock()
	for _, s := range segments {
		// The kernel may tell of a failed write only once. Other errors mean that the call is not allowed here.
		if err := s.startWriteback(); errors.Is(err, syscall.EIO) || isDiskFull(err) {
			k.d.fail(fmt.Errorf("writeback of %s.log: %w", s.prefix(), err))
		}
	}
	return len(segments) > 0
}

// startWriteback has the kernel write out the whole pages that came since it last did.
func (s *LogSegment) startWriteback() error {
	s.writebackDue.Store(false)
	f, err := s.acquire()
	if err != nil {
		return nil // it is gone, or whoever needs it will meet the error
	}
	defer s.release()
	from, to := s.writtenBack.Load(), s.size.Load()/vfs.BlockBytes*vfs.BlockBytes
	s.writtenBack.Store(to)
	if fd := f.Fd(); fd >= 0 && from < to {
		return pagecache.StartWriteback(fd, from, to-from)
	}
	return nil
}
