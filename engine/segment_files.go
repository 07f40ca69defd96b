package engine

import (
	"errors"
	"math"
	"sync"
	"sync/atomic"

	"kserver/engine/index"
	"kserver/engine/vfs"
)

// errSegmentGone means that the segment was deleted and its file is closed. Look the offset up again.
var errSegmentGone = errors.New("segment is gone")

// handlePool limits the file descriptors of idle segments. A segment opens its files on first use.
// When more than limit files are open, the pool closes the files that are neither pinned nor
// dirty, using the clock (second chance) algorithm.
//
// Lock order: LogSegment.mu before handlePool.mu. The pool takes other segments' locks only by TryLock.
type handlePool struct {
	fs    *steadyFS
	limit int
	// crowded is set while more than limit files are open, because too few are idle.
	crowded atomic.Bool

	mu       sync.Mutex
	open     int           // files
	segments []*LogSegment // those with at least one open file
	hand     int           // where the next eviction looks first
}

// opened records that s has opened a file. first is set if it is the only open file of s. s.mu is held.
func (p *handlePool) opened(s *LogSegment, first bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open++
	if first {
		s.poolSlot = int32(len(p.segments))
		p.segments = append(p.segments, s)
	}
	p.trimLocked()
}

// closed notes that s closed its n files. s.mu is held.
func (p *handlePool) closed(s *LogSegment, n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.removeLocked(s, n)
}

func (p *handlePool) removeLocked(s *LogSegment, n int) {
	p.open -= n
	last := len(p.segments) - 1
	moved := p.segments[last]
	p.segments[s.poolSlot] = moved
	moved.poolSlot = s.poolSlot
	p.segments[last] = nil
	p.segments = p.segments[:last]
}

// evictLocked closes about n files, looking at each segment at most twice.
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
			closed := s.closeFilesLocked(offsetIndexFile)
			p.open, n = p.open-closed, n-closed
		default:
			closed := s.closeFilesLocked(logFile)
			p.removeLocked(s, closed)
			n -= closed
		}
		s.used = false
		s.mu.Unlock()
	}
}

// trim closes the idle files that exceed the limit.
func (p *handlePool) trim() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.trimLocked()
}

func (p *handlePool) trimLocked() {
	p.evictLocked(p.open - p.limit)
	p.crowded.Store(p.open > p.limit)
}

// shrink closes a quarter of the open files, as far as they are idle.
func (p *handlePool) shrink() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.evictLocked(max(p.open/4, 1))
}

// openFiles is the number of open files, for metrics.
func (p *handlePool) openFiles() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.open
}

// UsesFiles reports whether the segments keep at least n files open even after the idle ones above
// MaxOpenFiles are closed. Each Range that has not been released keeps the files of its segment open.
// n must exceed MaxOpenFiles. UsesFiles takes no lock while the open files are within MaxOpenFiles.
func (m *LogManager) UsesFiles(n int) bool {
	p := m.pool
	if !p.crowded.Load() {
		return false
	}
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
	case recent, open && p.next == nil && p.size > s.coldBefore:
		return TailFiles
	}
	return ColdFiles
}

// segmentFile numbers the files a segment keeps open.
type segmentFile int

const (
	logFile segmentFile = iota
	offsetIndexFile
	timeIndexFile
	segmentFileCount
)

var segmentSuffix = [segmentFileCount]string{".log", ".index", ".timeindex"}

// acquire pins the segment and returns its log file, which stays open until release even if it is
// renamed or removed. It returns errSegmentGone if the segment was deleted and is already closed.
func (s *LogSegment) acquire() (vfs.File, error) {
	f, _, err := s.pin(false)
	return f, err
}

// acquireForAppend is like acquire, but creates the log file on the first append. It reports whether the file was closed.
func (s *LogSegment) acquireForAppend() (f vfs.File, opened bool, err error) { return s.pin(true) }

func (s *LogSegment) pin(create bool) (f vfs.File, opened bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	opened = s.files[logFile] == nil
	if f, err = s.fileLocked(logFile, create); err != nil {
		return nil, false, err
	}
	s.pins++
	s.used = true
	return f, opened, nil
}

// release undoes one acquire.
func (s *LogSegment) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pins--
	if s.pins < 0 {
		panic("engine: segment released more often than acquired: " + s.prefix())
	}
	if s.pins == 0 && s.gone {
		s.closeAndForgetLocked()
	}
}

// file returns one of the segment's files. The segment must be pinned.
func (s *LogSegment) file(which segmentFile, create bool) (vfs.File, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fileLocked(which, create)
}

// indexedSegment adapts a segment to index.Owner.
type indexedSegment LogSegment

// OpenIndex implements index.Owner. The segment must be pinned.
func (s *indexedSegment) OpenIndex(kind index.Kind, create bool) (vfs.File, error) {
	if kind == index.Offset {
		return (*LogSegment)(s).file(offsetIndexFile, create)
	}
	return (*LogSegment)(s).file(timeIndexFile, create)
}

func (s *LogSegment) fileLocked(which segmentFile, create bool) (vfs.File, error) {
	if f := s.files[which]; f != nil {
		return f, nil
	}
	if s.gone {
		return nil, errSegmentGone
	}
	f, err := s.pool.fs.OpenReadWrite(s.prefix()+segmentSuffix[which], create)
	if err != nil {
		return nil, err
	}
	first := s.openCountLocked() == 0
	s.files[which] = f
	s.pool.opened(s, first)
	return f, nil
}

func (s *LogSegment) openCountLocked() (n int) {
	for _, f := range s.files {
		if f != nil {
			n++
		}
	}
	return n
}

// abandon marks the segment as deleted. Its files are closed when the last pin is released and are
// never reopened.
func (s *LogSegment) abandon() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.abandonLocked()
}

func (s *LogSegment) abandonLocked() {
	s.gone = true
	if s.pins == 0 {
		s.closeAndForgetLocked()
	}
}

func (s *LogSegment) closeAndForgetLocked() {
	if n := s.closeFilesLocked(logFile); n > 0 {
		s.pool.closed(s, n)
	}
}

// closeFilesLocked closes the open files from first on, and drops the cached index blocks. It ignores close
// errors, because all data that must be durable was synced.
func (s *LogSegment) closeFilesLocked(first segmentFile) (n int) {
	s.offsets.DropCache()
	s.times.DropCache()
	for i, f := range s.files {
		if f != nil && segmentFile(i) >= first {
			_ = f.Close()
			s.files[i] = nil
			n++
		}
	}
	return n
}

// adopt takes over the open log file of a segment just created.
func (s *LogSegment) adopt(f vfs.File) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.files[logFile] = f
	s.used = true
	s.pool.opened(s, true)
}
