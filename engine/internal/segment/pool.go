package segment

import (
	"sync"
	"sync/atomic"

	"kserver/engine/vfs"
	"kserver/pagecache"
)

// Pool limits the file descriptors of idle segments. A segment opens its files on first use.
// When more than limit files are open, the pool closes the files that are neither pinned nor
// dirty, using the clock (second chance) algorithm.
//
// A close can wait for the disk: the last one of a deleted file frees its blocks. So files are first discarded,
// and then closed without a lock, by a caller that may wait or by a goroutine.
//
// Lock order: Segment.mu before Pool.mu. The pool takes other segments' locks only by TryLock.
type Pool struct {
	fs    vfs.FS
	limit int
	start func(func())
	warm  *pagecache.Warmer // see KeepMarks
	nowMs func() int64
	// crowded is set while more than limit files are open, because too few are idle.
	crowded atomic.Bool

	tails   []tailRing
	created atomic.Uint32 // segments, which take the rings in turn

	mu        sync.Mutex
	open      int        // files
	segments  []*Segment // those with at least one open file
	hand      int        // where the next eviction looks first
	untrimmed int        // files that were opened since the last trim
	discarded []vfs.File // not counted in open any more, but not closed yet
	closing   bool       // a goroutine is closing the discarded files

	closes sync.RWMutex // held for reading while a discarded file is closed
}

// NewPool returns a pool that keeps up to limit idle files open, and tailBytes of the newest appends in memory. start runs a
// function in the background.
func NewPool(fsys vfs.FS, limit int, tailBytes int64, start func(func())) *Pool {
	p := &Pool{fs: fsys, limit: limit, start: start, tails: make([]tailRing, min(max(minRings, tailBytes/fullRingBytes), maxRings))}
	for i := range p.tails {
		size := tailBytes / int64(len(p.tails))
		p.tails[i] = tailRing{size: size, next: size}
	}
	return p
}

// KeepMarks gives each log file marks while it is open, unless warm is nil. nowMs is the clock of the appends. Call it first.
func (p *Pool) KeepMarks(warm *pagecache.Warmer, nowMs func() int64) { p.warm, p.nowMs = warm, nowMs }

// segmentsPerOpen spaces the trims of a crowded pool: one more file may be opened for every so many segments. Such a trim looks at all
// segments, so one for each open would take quadratic time.
const segmentsPerOpen = 64

// opened records that s has opened a file. first is set if it is the only open file of s. s.mu is held. If the result
// is true, the caller then releases it and calls Trim.
func (p *Pool) opened(s *Segment, first bool) (trim bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open++
	p.untrimmed++
	if first {
		s.poolSlot = int32(len(p.segments))
		p.segments = append(p.segments, s)
	}
	return !p.Crowded() || p.untrimmed*segmentsPerOpen >= len(p.segments)
}

// discard takes all open files from s. s.mu is held.
func (p *Pool) discard(s *Segment) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.discardLocked(s, logFile)
}

// discardLocked takes the open files from first on from s, and drops its cached index blocks. s.mu is held.
func (p *Pool) discardLocked(s *Segment, first segmentFile) (n int) {
	s.offsets.DropCache()
	s.times.DropCache()
	for i := first; i < segmentFileCount; i++ {
		if f := s.files[i]; f != nil {
			p.discarded, s.files[i] = append(p.discarded, f), nil
			n++
		}
	}
	if p.open -= n; n > 0 && s.openCountLocked() == 0 {
		last := len(p.segments) - 1
		moved := p.segments[last]
		p.segments[s.poolSlot], moved.poolSlot = moved, s.poolSlot
		p.segments[last] = nil
		p.segments = p.segments[:last]
	}
	return n
}

// closeDiscarded closes the discarded files. It ignores errors, because all data that must be durable was synced.
func (p *Pool) closeDiscarded() {
	p.closes.RLock()
	defer p.closes.RUnlock()
	for f := p.takeDiscarded(); f != nil; f = p.takeDiscarded() {
		_ = f.Close()
	}
}

func (p *Pool) takeDiscarded() vfs.File {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := len(p.discarded) - 1
	if last < 0 {
		p.discarded = nil
		return nil
	}
	f := p.discarded[last]
	p.discarded = p.discarded[:last]
	return f
}

// closeSoon is closeDiscarded for a caller that must not wait.
func (p *Pool) closeSoon() {
	if p.setClosing(false) {
		p.start(func() {
			for more := true; more; more = p.setClosing(true) {
				p.closeDiscarded()
			}
		})
	}
}

// setClosing reports whether there are files that the caller's goroutine must close. mine says whether the
// caller is that goroutine already.
func (p *Pool) setClosing(mine bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closing && !mine {
		return false
	}
	p.closing = len(p.discarded) > 0
	return p.closing
}

// AwaitCloses returns when all files that were discarded so far are closed.
func (p *Pool) AwaitCloses() {
	p.closeDiscarded()
	p.closes.Lock()
	defer p.closes.Unlock()
}

// evictLocked discards about n files, looking at each segment at most twice.
func (p *Pool) evictLocked(n int) {
	for tries := 2 * len(p.segments); tries > 0 && n > 0 && len(p.segments) > 0; tries-- {
		p.hand = (p.hand + 1) % len(p.segments)
		s := p.segments[p.hand]
		if !s.mu.TryLock() {
			continue
		}
		switch {
		case s.pins > 0 || s.used:
		case s.dirty.Load() || s.Frame() > 0: // its log file stays open until it is synced
			n -= p.discardLocked(s, offsetIndexFile)
		default:
			n -= p.discardLocked(s, logFile)
		}
		s.used = false
		s.mu.Unlock()
	}
}

// Trim closes the idle files that exceed the limit.
func (p *Pool) Trim() {
	p.mu.Lock()
	p.trimLocked()
	p.mu.Unlock()
	p.closeDiscarded()
}

func (p *Pool) trimLocked() {
	p.evictLocked(p.open - p.limit)
	p.untrimmed = 0
	p.crowded.Store(p.open > p.limit)
}

// Shrink closes a quarter of the open files, as far as they are idle.
func (p *Pool) Shrink() {
	p.mu.Lock()
	p.evictLocked(max(p.open/4, 1))
	p.mu.Unlock()
	p.AwaitCloses()
}

// OpenFiles is the number of open files, for metrics.
func (p *Pool) OpenFiles() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.open
}

// Crowded reports whether more files are open than the limit allows, because too few are idle.
func (p *Pool) Crowded() bool { return p.crowded.Load() }

// Uses reports whether at least n files, more than the limit, stay open when the idle ones are closed. It does not wait for the disk.
func (p *Pool) Uses(n int) bool {
	if !p.Crowded() {
		return false
	}
	defer p.closeSoon()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open >= n {
		p.trimLocked()
	}
	return p.open >= n
}
