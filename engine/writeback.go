package engine

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"kserver/pagecache"
)

// Writeback of a segment starts once enough bytes were appended since its last writeback, so that its next sync has
// little left to do. commitPolicy.writebackBytes has the threshold for journaled segments.

// relaxedWriteback is the threshold for topics that sync only occasionally (flush.messages, flush.ms). Topics that never
// sync leave writeback to the kernel.
const relaxedWriteback = 8 << 20

// awaitsWriteback returns the bytes that were appended since the last writeback.
func (s *LogSegment) awaitsWriteback() int64 { return s.size.Load() - s.writtenBack.Load() }

// scheduleWriteback queues a segment for writeback if the waiting bytes have reached the threshold,
// enough. The keeper makes the system call because it can block, which appends and commit rounds must
// not.
func (k *journalKeeper) scheduleWriteback(s *LogSegment, enough int64) {
	if s.awaitsWriteback() < enough || s.writebackDue.Swap(true) {
		return
	}
	k.mu.Lock()
	k.writebackQueue = append(k.writebackQueue, s)
	k.mu.Unlock()
	k.wakeUp()
}

// writebackStep writes the first queued segments back. It returns false if there were none. work is held.
func (k *journalKeeper) writebackStep() bool {
	k.mu.Lock()
	queued := k.writebackQueue
	k.mu.Unlock()
	if len(queued) == 0 {
		return false
	}
	done := k.writeBack(queued)
	for _, s := range queued[:done] {
		s.writebackDue.Store(false)
	}
	k.mu.Lock()
	clear(k.writebackQueue[:done])
	k.writebackQueue = k.writebackQueue[done:]
	k.mu.Unlock()
	return true
}

// writeBack writes the full pages that were appended to the segments, as many as one step allows, and waits for
// them. It returns the number of segments that it has completed.
func (k *journalKeeper) writeBack(segments []*LogSegment) (done int) {
	d, page := k.d, int64(os.Getpagesize())
	syncs, bytes := d.journal.policy().step()
	began := d.m.cfg.Clock.Now()
	var started []dirtyRange
	for _, s := range segments[:min(syncs, len(segments))] {
		from, end := s.writtenBack.Load(), s.size.Load()/page*page
		to := min(end, from+bytes)
		if to < end && len(started) > 0 { // it gets a step of its own, and is not cut into small writes
			break
		}
		s.writtenBack.Store(to)
		if _, err := s.acquire(); err == nil { // otherwise it is deleted, or its next user gets the error
			r := dirtyRange{s, from, to}
			k.onRange(r, pagecache.StartWriteback)
			started, bytes = append(started, r), bytes-max(0, to-from)
		}
		if to < end {
			break
		}
		done++
	}
	for _, r := range started {
		k.onRange(r, pagecache.AwaitWriteback)
		r.s.release()
	}
	took := d.m.cfg.Clock.Now().Sub(began)
	d.journal.observe(func(p commitPolicy) commitPolicy { return p.afterStep(took, done < len(segments)) })
	return done
}

// onRange makes a writeback call for a range of a pinned segment.
func (k *journalKeeper) onRange(r dirtyRange, call func(fd int, off, n int64) error) {
	f, err := r.s.file(logFile, false)
	if err != nil || f.Fd() < 0 || r.from >= r.to {
		return
	}
	err = r.s.await(func() error {
		err := call(f.Fd(), r.from, r.to-r.from)
		if errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
			return nil // the call is not supported here
		}
		return err
	})
	if err != nil {
		_ = k.d.fail(fmt.Errorf("writeback of %s.log: %w", r.s.prefix(), err)) // appends get the error
	}
}
