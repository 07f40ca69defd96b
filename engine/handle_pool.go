package engine

import (
	"math"
	"sync"
	"sync/atomic"

	"kserver/engine/vfs"
)

// handlePool limits the file descriptors of idle segments. A segment opens its files on first use.
// When more than limit files are open, the pool closes the files that are neither pinned nor
// dirty, using the clock (second chance) algorithm.
//
// A close can wait for the disk: the last one of a deleted file frees its blocks. So files are first discarded,
// and then closed without a lock, by a caller that may wait or by a goroutine.
//
// Lock order: LogSegment.mu before handlePool.mu. The pool takes other segments' locks only by TryLock.
type handlePool struct {
	fs    *steadyFS
	limit int
	// stepped is Config.Stepped: there are no goroutines, and no callers that must not wait.
	stepped bool
	// crowded is set while more than limit files are open, because too few are idle.
	crowded atomic.Bool
	// pinned counts the files that Log.PinCommitted may keep open.
	pinned atomic.Int64

	mu        sync.Mutex
	open      int           // files
	segments  []*LogSegment // those with at least one open file
	hand      int           // where the next eviction looks first
	discarded []vfs.File    // not counted in open any more, but not closed yet
	closing   bool          // a goroutine is closing the discarded files

	closes sync.RWMutex // held for reading while a discarded file is closed
}

// opened records that s has opened a file. first is set if it is the only open file of s. s.mu is held. The
// caller then releases it and calls trim.
func (p *handlePool) opened(s *LogSegment, first bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open++
	if first {
		s.poolSlot = int32(len(p.segments))
		p.segments = append(p.segments, s)
	}
}

// discard takes all open files from s. s.mu is held.
func (p *handlePool) discard(s *LogSegment) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.discardLocked(s, logFile)
}

// discardLocked takes the open files from first on from s, and drops its cached index blocks. s.mu is held.
func (p *handlePool) discardLocked(s *LogSegment, first segmentFile) (n int) {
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
func (p *handlePool) closeDiscarded() {
	p.closes.RLock()
	defer p.closes.RUnlock()
	for f := p.takeDiscarded(); f != nil; f = p.takeDiscarded() {
		_ = f.Close()
	}
}

func (p *handlePool) takeDiscarded() vfs.File {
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
func (p *handlePool) closeSoon() {
	if p.stepped {
		p.closeDiscarded()
		return
	}
	if p.setClosing(false) {
		go func() {
			for more := true; more; more = p.setClosing(true) {
				p.closeDiscarded()
			}
		}()
	}
}

// setClosing reports whether there are files that the caller's goroutine must close. mine says whether the
// caller is that goroutine already.
func (p *handlePool) setClosing(mine bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closing && !mine {
		return false
	}
	p.closing = len(p.discarded) > 0
	return p.closing
}

// awaitCloses returns when all files that were discarded so far are closed.
func (p *handlePool) awaitCloses() {
	p.closeDiscarded()
	p.closes.Lock()
	defer p.closes.Unlock()
}

// evictLocked discards about n files, looking at each segment at most twice.
func (p *handlePool) evictLocked(n int) {
	for tries := 2 * len(p.segments); tries > 0 && n > 0 && len(p.segments) > 0; tries-- {
		p.hand = (p.hand + 1) % len(p.segments)
		s := p.segments[p.hand]
		if !s.mu.TryLock() {
			continue
		}
		switch {
		case s.pins > 0 || s.used:
		case s.dirty.Load() || s.journalOnly.Load(): // its log file stays open until it is synced
			n -= p.discardLocked(s, offsetIndexFile)
		default:
			n -= p.discardLocked(s, logFile)
		}
		s.used = false
		s.mu.Unlock()
	}
}

// trim closes the idle files that exceed the limit.
func (p *handlePool) trim() {
	p.mu.Lock()
	p.trimLocked()
	p.mu.Unlock()
	p.closeDiscarded()
}

func (p *handlePool) trimLocked() {
	p.evictLocked(p.open - p.limit)
	p.crowded.Store(p.open > p.limit)
}

// shrink closes a quarter of the open files, as far as they are idle.
func (p *handlePool) shrink() {
	p.mu.Lock()
	p.evictLocked(max(p.open/4, 1))
	p.mu.Unlock()
	p.awaitCloses()
}

// openFiles is the number of open files, for metrics.
func (p *handlePool) openFiles() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.open
}

// UsesFiles reports whether the segments keep at least n files open even after the idle ones above
// MaxOpenFiles are closed. Each Range that has not been released keeps the files of its segment open.
// n must exceed MaxOpenFiles. UsesFiles does not wait for the disk, and takes no lock
// while the open files are within MaxOpenFiles.
func (m *LogManager) UsesFiles(n int) bool {
	p := m.pool
	if !p.crowded.Load() {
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

// FileNeed says which segment files a read keeps open.
type FileNeed uint8

const (
	// NoFiles means that the files are in use by a commit or by other reads, or that there is nothing to read.
	NoFiles FileNeed = iota
	// TailFiles means that the read is near the log end, and keeps another file open.
	TailFiles
	// ColdFiles means that the read keeps files open for older records, or loads the log.
	ColdFiles
)

// FilesFor predicts which files a read at offset opens. It does no I/O, and takes only locks of this log.
// It returns NoFiles while the open files are within MaxOpenFiles, where they need no rationing.
func (l *Log) FilesFor(offset int64) FileNeed {
	if !l.m.pool.crowded.Load() {
		return NoFiles
	}
	if !l.isLoaded() {
		return ColdFiles
	}
	p, empty, err := l.findPositions(offset, 0, math.MaxInt64)
	if empty || err != nil {
		return NoFiles
	}
	s, recent := p.segment, p.start >= 0 // a recent batch is found without the index
	s.mu.Lock()
	defer s.mu.Unlock()
	switch open := s.files[logFile] != nil; {
	case recent && (s.pins > 0 || s.dirty.Load()), s.pins > 0 && s.files[offsetIndexFile] != nil:
		return NoFiles
	case recent, open && p.next == nil && s.fresh.ever():
		return TailFiles
	}
	return ColdFiles
}
