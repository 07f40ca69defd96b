package segment

import (
	"errors"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/vfs"
)

// Only the segment's writer may call the methods of this file.

// AcquireToWrite is Acquire, but creates a missing log file.
func (s *Segment) AcquireToWrite() (vfs.File, error) { return s.pin(true) }

// Materialize makes the name of the log file durable, and creates the file if the segment is empty and has none.
func (s *Segment) Materialize() error {
	if _, err := s.pin(s.Size() == 0); err != nil {
		return err
	}
	s.Release()
	return s.pool.fs.SyncDir(s.dir)
}

// EndIsCached reports whether an append only writes to cached pages of open files, if each index gets at most so many entries.
// The segment is pinned.
func (s *Segment) EndIsCached(f vfs.File, entries int, nowMs int64) bool {
	size := s.Size()
	indexesDo := s.offsets.EndIsCached(entries) && s.times.EndIsCached(entries)
	return indexesDo && (s.fresh.covers(size, nowMs) || ondisk.EndIsCached(f, size))
}

// IndexFull reports whether an index has reached maxBytes. The time index needs room for its final entry.
func (s *Segment) IndexFull(maxBytes int) bool {
	return s.offsets.Count() >= maxBytes/index.OffsetEntryBytes || s.times.Count() >= maxBytes/index.TimeEntryBytes-1
}

// NoteAppend records the bytes b that were just written after Size, with the time and their largest timestamp.
func (s *Segment) NoteAppend(b []byte, nowMs, maxTimestamp int64) {
	start := s.Size()
	s.keep(b, start)
	s.setAppended(nowMs)
	if s.fresh.note(start, nowMs); start == 0 {
		s.firstWriteMs.Store(nowMs)
	}
	if s.firstTimestamp.Load() < 0 {
		s.firstTimestamp.Store(maxTimestamp)
	}
}

// Index adds the next batch to the indexes, which get an entry for each interval bytes. The segment is pinned.
func (s *Segment) Index(b ondisk.BatchInfo, interval int) error {
	ix := indexer{interval, int(s.bytesSinceIndex), s.maxTimestamp.Load(), s.Base + int64(s.maxAt.Load())}
	err := ix.add(s, b)
	s.bytesSinceIndex = int32(ix.sinceEntry)
	s.maxTimestamp.Store(ix.maxTimestamp)
	s.setOffsetOfMax(ix.offsetOfMax)
	return err
}

// Publish makes the bytes up to size, which are written and indexed, visible to readers.
func (s *Segment) Publish(size int64) { s.size.Store(size) }

// Seal writes out the indexes of a segment that gets no more appends; see IndexesToSync.
func (s *Segment) Seal() error {
	if _, err := s.Acquire(); err != nil {
		return err
	}
	defer s.Release()
	if err := s.finishIndexes(); err != nil && !vfs.IsExhausted(err) { // they then stay in memory until IndexesToSync
		return err
	}
	s.indexUnsynced = true
	s.sealed.Store(true)
	return nil
}

// SetBound records the base offset of the next segment.
func (s *Segment) SetBound(next int64) { s.bound.Store(next) }

// Activate makes a segment the last of its log again.
func (s *Segment) Activate() {
	s.sealed.Store(false)
	s.bound.Store(0)
}

// Unshare prepares a Cut of the pinned segment at position, after LimitSends; see vfs.Unsharer. A cut at position 0 deletes the
// file instead, which changes no page.
func (s *Segment) Unshare(fsys vfs.FS, position int64, mayCopy func() error) error {
	unsharer, ok := fsys.(vfs.Unsharer)
	if !ok || position == 0 || position == s.Size() {
		return nil
	}
	s.syncMu.Lock()
	defer s.syncMu.Unlock()
	return unsharer.Unshare(s.File(), s.Path(), position, mayCopy)
}

// Cut shortens the file of a segment to size bytes, which end at offset end, and seals it. The segment is pinned.
func (s *Segment) Cut(size, end int64) error {
	s.syncMu.Lock()
	defer s.syncMu.Unlock()
	f, err := s.file(logFile, false)
	if err != nil {
		return err
	}
	s.size.Store(size)
	if err := f.Truncate(size); err != nil {
		return err
	}
	if err := s.awaitLocked(f.Sync); err != nil {
		return err
	}
	err = errors.Join(
		s.offsets.Truncate(func(e index.OffsetEntry) bool { return int64(e.Position) < size }),
		s.times.Truncate(func(e index.TimeEntry) bool { return s.Base+int64(e.RelOffset) < end }))
	if err != nil {
		return err
	}
	s.maxTimestamp.Store(unknownTimestamp)
	if err := s.rescanTimestamps(f); err != nil {
		return err
	}
	if err := s.Seal(); err != nil {
		return err
	}
	return s.Txns.truncate(end)
}

// rescanTimestamps finds the largest timestamp from the last time index entry on.
func (s *Segment) rescanTimestamps(f vfs.File) error {
	largest, at := int64(-1), int64(-1)
	from := s.Base
	if e, ok := s.times.LastEntry(); ok {
		largest, at = e.Timestamp, s.Base+int64(e.RelOffset)
		from = at + 1
	}
	b, found, err := s.Locate(f, from, s.Size(), place.OnWorker)
	if err != nil {
		return err
	}
	if found {
		err = ondisk.EachHeader(f, b.Position, s.Size(), func(b ondisk.BatchInfo) {
			if b.MaxTimestamp > largest {
				largest, at = b.MaxTimestamp, b.LastOffset
			}
		})
	}
	s.maxTimestamp.Store(largest)
	s.setOffsetOfMax(at)
	return err
}
