package engine

import (
	"errors"

	"kserver/engine/index"
	"kserver/engine/vfs"
)

// errSegmentGone means that the segment was deleted and its file is closed. Look the offset up again.
var errSegmentGone = errors.New("segment is gone")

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
func (s *LogSegment) acquire() (vfs.File, error) { return s.pin(false) }

// acquireToRead is like acquire. With noWait, it returns ErrWouldBlock if the file is closed.
func (s *LogSegment) acquireToRead(noWait bool) (vfs.File, error) {
	if !noWait {
		return s.acquire()
	}
	if f := s.pinOpen(); f != nil {
		return f, nil
	}
	return nil, ErrWouldBlock
}

// pinOpen pins the segment and returns its log file if that is open, and otherwise returns nil.
func (s *LogSegment) pinOpen() vfs.File {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.files[logFile]
	if f != nil {
		s.pins++
		s.used = true
	}
	return f
}

// pin is acquire. With create, it creates a missing log file.
func (s *LogSegment) pin(create bool) (vfs.File, error) {
	s.mu.Lock()
	f := s.files[logFile]
	s.pins++
	s.used = true
	s.mu.Unlock()
	if f != nil {
		return f, nil
	}
	f, err := s.file(logFile, create)
	if err != nil {
		s.release()
	}
	return f, err
}

// release undoes one acquire. It does not wait for the disk.
func (s *LogSegment) release() {
	s.mu.Lock()
	s.pins--
	if s.pins < 0 {
		panic("engine: segment released more often than acquired: " + s.prefix())
	}
	last := s.pins == 0 && s.gone
	if last {
		s.pool.discard(s)
	}
	s.mu.Unlock()
	if last {
		s.pool.closeSoon()
	}
}

// openFile returns one of the segment's files, or nil if it is closed. The segment must be pinned.
func (s *LogSegment) openFile(which segmentFile) vfs.File {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.files[which]
}

// file returns one of the segment's files, and opens it if needed. The segment must be pinned.
func (s *LogSegment) file(which segmentFile, create bool) (vfs.File, error) {
	if f := s.openFile(which); f != nil {
		return f, nil
	}
	s.nameMu.Lock()
	defer s.nameMu.Unlock()
	if f := s.openFile(which); f != nil {
		return f, nil
	}
	if s.gone {
		return nil, errSegmentGone
	}
	f, err := s.pool.fs.OpenReadWrite(s.prefix()+segmentSuffix[which], create)
	if err != nil {
		return nil, err
	}
	s.adopt(which, f)
	return f, nil
}

// indexedSegment adapts a segment to index.Owner.
type indexedSegment LogSegment

func indexFile(kind index.Kind) segmentFile {
	if kind == index.Offset {
		return offsetIndexFile
	}
	return timeIndexFile
}

// OpenIndex implements index.Owner. The segment must be pinned.
func (s *indexedSegment) OpenIndex(kind index.Kind, create bool) (vfs.File, error) {
	return (*LogSegment)(s).file(indexFile(kind), create)
}

// OpenedIndex implements index.Owner. The segment must be pinned.
func (s *indexedSegment) OpenedIndex(kind index.Kind) vfs.File {
	return (*LogSegment)(s).openFile(indexFile(kind))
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
	s.nameMu.Lock()
	defer s.nameMu.Unlock()
	s.abandonLocked()
}

// abandonLocked is abandon for a caller that holds nameMu.
func (s *LogSegment) abandonLocked() {
	s.mu.Lock()
	if s.gone = true; s.pins == 0 {
		s.pool.discard(s)
	}
	s.mu.Unlock()
	s.pool.closeDiscarded()
}

// adopt takes over a file that was just opened or created.
func (s *LogSegment) adopt(which segmentFile, f vfs.File) {
	s.mu.Lock()
	first := s.openCountLocked() == 0
	s.files[which], s.used = f, true
	s.pool.opened(s, first)
	s.mu.Unlock()
	s.pool.trim()
}
