package segment

import (
	"errors"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/vfs"
)

// ErrGone means that the segment was deleted and its file is closed. Look the offset up again.
var ErrGone = errors.New("segment is gone")

// segmentFile numbers the files a segment keeps open.
type segmentFile int

const (
	logFile segmentFile = iota
	offsetIndexFile
	timeIndexFile
	segmentFileCount
)

// MaxFiles is the most files that a segment keeps open.
const MaxFiles = int64(segmentFileCount)

var segmentSuffix = [segmentFileCount]string{".log", ".index", ".timeindex"}

// Acquire pins the segment and returns its log file, which stays open until Release even if it is
// renamed or removed. It returns ErrGone if the segment was deleted and is already closed.
func (s *Segment) Acquire() (vfs.File, error) { return s.pin(false) }

// AcquireToRead is like Acquire. On a loop, it returns place.ErrWouldBlock if the file is closed.
func (s *Segment) AcquireToRead(here place.Place) (vfs.File, error) {
	if here.MayWait() {
		return s.Acquire()
	}
	if f := s.AcquireIfOpen(); f != nil {
		return f, nil
	}
	return nil, place.ErrWouldBlock
}

// AcquireIfOpen pins the segment and returns its log file if that is open, and otherwise returns nil.
func (s *Segment) AcquireIfOpen() vfs.File {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.files[logFile]
	if f != nil {
		s.pins++
		s.used = true
	}
	return f
}

// pin is Acquire. With create, it creates a missing log file.
func (s *Segment) pin(create bool) (vfs.File, error) {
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
		s.Release()
	}
	return f, err
}

// Release undoes one Acquire. It does not wait for the disk.
func (s *Segment) Release() {
	s.mu.Lock()
	s.pins--
	if s.pins < 0 {
		panic("engine: segment released more often than acquired: " + s.Prefix())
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

// File returns the log file of a pinned segment. Without a pin, it only tells whether that file is open.
func (s *Segment) File() vfs.File { return s.openFile(logFile) }

// Use describes the use of a segment's files at one moment.
type Use struct {
	Pinned, LogOpen, IndexOpen bool
	Written                    bool // this process has appended to the segment
}

// Use does not wait for the disk.
func (s *Segment) Use() Use {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Use{s.pins > 0, s.files[logFile] != nil, s.files[offsetIndexFile] != nil, s.fresh.ever()}
}

// openFile returns one of the segment's files, or nil if it is closed. The segment must be pinned.
func (s *Segment) openFile(which segmentFile) vfs.File {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.files[which]
}

// file returns one of the segment's files, and opens it if needed. The segment must be pinned.
func (s *Segment) file(which segmentFile, create bool) (vfs.File, error) {
	if f := s.openFile(which); f != nil {
		return f, nil
	}
	s.nameMu.Lock()
	defer s.nameMu.Unlock()
	if f := s.openFile(which); f != nil {
		return f, nil
	}
	if s.gone {
		return nil, ErrGone
	}
	f, err := s.pool.fs.OpenReadWrite(s.Prefix()+segmentSuffix[which], create)
	if err != nil {
		return nil, err
	}
	return s.adopt(which, f), nil
}

// indexedSegment adapts a segment to index.Owner.
type indexedSegment Segment

func indexFile(kind index.Kind) segmentFile {
	if kind == index.Offset {
		return offsetIndexFile
	}
	return timeIndexFile
}

// OpenIndex implements index.Owner. The segment must be pinned.
func (s *indexedSegment) OpenIndex(kind index.Kind, create bool) (vfs.File, error) {
	return (*Segment)(s).file(indexFile(kind), create)
}

// OpenedIndex implements index.Owner. The segment must be pinned.
func (s *indexedSegment) OpenedIndex(kind index.Kind) vfs.File {
	return (*Segment)(s).openFile(indexFile(kind))
}

func (s *Segment) openCountLocked() (n int) {
	for _, f := range s.files {
		if f != nil {
			n++
		}
	}
	return n
}

// Abandon marks the segment as deleted. Its files are closed when the last pin is released and are
// never reopened.
func (s *Segment) Abandon() {
	s.nameMu.Lock()
	defer s.nameMu.Unlock()
	s.abandonLocked()
}

// abandonLocked is Abandon for a caller that holds nameMu.
func (s *Segment) abandonLocked() {
	s.mu.Lock()
	if s.gone = true; s.pins == 0 {
		s.pool.discard(s)
	}
	s.mu.Unlock()
	s.pool.closeDiscarded()
}

// adopt takes over a file that was just opened or created, and returns it in the form that all must use.
func (s *Segment) adopt(which segmentFile, f vfs.File) vfs.File {
	if p := s.pool; which == logFile && p.warm != nil {
		fresh := func(off int64) bool { return s.Fresh(off, p.nowMs()) }
		f = &ondisk.MarkedFile{File: f, Marks: p.warm.NewMarks(f.Fd()), Fresh: fresh}
	}
	s.mu.Lock()
	first := s.openCountLocked() == 0
	s.files[which], s.used = f, true
	trim := s.pool.opened(s, first)
	s.mu.Unlock()
	if trim {
		s.pool.Trim()
	}
	return f
}
