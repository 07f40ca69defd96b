package segment

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/vfs"
)

// ensureIndexes opens the indexes of a segment found on disk when they are first needed.
func (s *Segment) ensureIndexes(f vfs.File) error {
	if s.indexLoaded.Load() {
		return nil
	}
	s.indexMu.Lock()
	defer s.indexMu.Unlock()
	if s.indexLoaded.Load() {
		return nil
	}
	err := errors.Join(s.offsets.Load(false), s.times.Load(false))
	if err == nil {
		err = s.checkTimes(f)
	}
	if errors.Is(err, index.ErrDamaged) || errors.Is(err, fs.ErrNotExist) {
		err = s.rebuildIndexesLocked(f)
	}
	if err == nil {
		s.indexLoaded.Store(true)
	}
	return err
}

// checkTimes verifies that the last entry of a sealed segment's time index is correct and has the
// largest timestamp, because retention and timestamp lookups rely on it. Otherwise it returns
// index.ErrDamaged.
func (s *Segment) checkTimes(f vfs.File) error {
	size := s.Size()
	if size == 0 {
		return nil
	}
	e, ok := s.times.LastEntry()
	if !ok {
		return index.ErrDamaged
	}
	if ok, err := s.timeEntryMatches(f, e, size); err != nil || !ok {
		return errors.Join(err, index.ErrDamaged)
	}
	from := int64(0)
	if last, ok := s.offsets.LastEntry(); ok {
		from = int64(last.Position)
	}
	var later error
	err := ondisk.EachHeader(f, from, size, func(b ondisk.BatchInfo) {
		if b.MaxTimestamp > e.Timestamp {
			later = index.ErrDamaged
		}
	})
	if errors.Is(err, ondisk.ErrCorrupt) {
		err = index.ErrDamaged // the position may be wrong; the rebuild checks it
	}
	return errors.Join(err, later)
}

// timeEntryMatches compares an entry of the time index with its batch.
func (s *Segment) timeEntryMatches(f vfs.File, e index.TimeEntry, size int64) (bool, error) {
	offset := s.Base + int64(e.RelOffset)
	b, found, err := s.walkTo(f, offset, size, true, place.OnWorker)
	if errors.Is(err, index.ErrDamaged) || errors.Is(err, ondisk.ErrCorrupt) {
		return false, nil
	}
	return found && b.BaseOffset <= offset && b.MaxTimestamp == e.Timestamp, err
}

func (s *Segment) rebuildIndexes(f vfs.File) error {
	s.indexMu.Lock()
	defer s.indexMu.Unlock()
	return s.rebuildIndexesLocked(f)
}

// rebuildIndexesLocked rebuilds both indexes from the batch headers. The segment must be sealed.
// Meanwhile its readers scan more headers instead.
func (s *Segment) rebuildIndexesLocked(f vfs.File) error {
	if err := s.checkOrders(f); err != nil {
		return err // the log is corrupt: keep the old index
	}
	if err := s.dropIndexes(); err != nil {
		return err
	}
	var w ondisk.HeaderWalk
	w.Open(f, s.Size(), place.OnWorker)
	defer w.Close()
	ix := indexer{interval: defaultIndexInterval, maxTimestamp: -1, offsetOfMax: -1}
	for pos := int64(0); ; {
		b, _, err := w.At(pos)
		if err == io.EOF {
			break
		}
		if err != nil {
			return fmt.Errorf("%s: %w", s.Path(), err)
		}
		if err := ix.add(s, b); err != nil {
			return err
		}
		pos = b.End()
	}
	s.maxTimestamp.Store(ix.maxTimestamp)
	s.setOffsetOfMax(ix.offsetOfMax)
	if err := s.finishIndexes(); err != nil && !vfs.IsExhausted(err) { // on a full disk they are used from memory
		return err
	}
	return nil
}

// checkOrders runs CheckOrder on all batches up to the first unparsable one.
func (s *Segment) checkOrders(f vfs.File) error {
	var disorder error
	expect := s.Base
	err := ondisk.EachHeader(f, 0, s.Size(), func(b ondisk.BatchInfo) {
		if err := s.CheckOrder(b, expect); err != nil && disorder == nil {
			disorder = err
		}
		expect = b.LastOffset + 1
	})
	if disorder == nil && !errors.Is(err, ondisk.ErrCorrupt) {
		return err
	}
	return disorder
}

// defaultIndexInterval is index.interval.bytes for callers without the topic's configuration.
const defaultIndexInterval = 4096

// indexer adds index entries as batches are appended or scanned. Like Kafka, it adds one entry to both
// indexes per index.interval.bytes.
type indexer struct {
	interval     int
	sinceEntry   int
	maxTimestamp int64
	offsetOfMax  int64
}

func (ix *indexer) add(s *Segment, b ondisk.BatchInfo) error {
	if b.MaxTimestamp > ix.maxTimestamp {
		ix.maxTimestamp, ix.offsetOfMax = b.MaxTimestamp, b.LastOffset
	}
	if ix.sinceEntry > ix.interval {
		if err := s.offsets.Append(index.OffsetEntry{RelOffset: int32(b.LastOffset - s.Base), Position: int32(b.Position)}); err != nil {
			return err
		}
		if err := s.times.Append(index.TimeEntry{Timestamp: ix.maxTimestamp, RelOffset: int32(ix.offsetOfMax - s.Base)}); err != nil {
			return err
		}
		ix.sinceEntry = 0
	}
	ix.sinceEntry += int(b.Size)
	return nil
}

// finishIndexes adds the time index's final entry, as Kafka does when a segment becomes immutable or is closed, and writes both
// indexes. The segment is pinned.
func (s *Segment) finishIndexes() error {
	if ts := s.maxTimestamp.Load(); ts >= 0 {
		if err := s.times.Append(index.TimeEntry{Timestamp: ts, RelOffset: s.maxAt.Load()}); err != nil {
			return err
		}
	}
	return s.flushIndexes()
}

// flushIndexes writes the buffered index entries to the index files, creating the files if needed. The
// segment is pinned.
func (s *Segment) flushIndexes() error {
	return errors.Join(s.offsets.Flush(), s.times.Flush())
}

// flushPinned pins the segment and calls flushIndexes. It does nothing for a deleted segment.
func (s *Segment) flushPinned() error {
	if s.offsets.Flushed() && s.times.Flushed() {
		return nil
	}
	if _, err := s.Acquire(); err != nil {
		if errors.Is(err, ErrGone) {
			return nil
		}
		return err
	}
	defer s.Release()
	return s.flushIndexes()
}

// IndexesToSync writes the indexes of a segment that was sealed since the last call, and returns the files that the caller must
// sync before the recovery point passes the segment. Only the writer may call it.
func (s *Segment) IndexesToSync() (paths []string, _ error) {
	if !s.indexUnsynced {
		return nil, nil
	}
	if err := s.flushPinned(); err != nil {
		return nil, err
	}
	s.indexUnsynced = false
	// The log file too, for the removal of a partial append.
	return []string{s.Prefix() + index.OffsetCodec.Suffix, s.Prefix() + index.TimeCodec.Suffix, s.Path()}, nil
}

// IndexBytes is the size of a sealed segment's indexes.
func (s *Segment) IndexBytes() (offsets, times int64, err error) {
	f, err := s.Acquire()
	if err != nil {
		return 0, 0, err
	}
	defer s.Release()
	err = s.ensureIndexes(f)
	return int64(s.offsets.Count()) * index.OffsetEntryBytes, int64(s.times.Count()) * index.TimeEntryBytes, err
}

// dropIndexes empties both indexes, in memory and on disk.
func (s *Segment) dropIndexes() error {
	for _, which := range []segmentFile{offsetIndexFile, timeIndexFile} {
		f, err := s.file(which, false)
		if vfs.IsNotExist(err) {
			continue
		}
		if err == nil {
			err = f.Truncate(0)
		}
		if err != nil {
			return err
		}
	}
	s.offsets.Clear()
	s.times.Clear()
	return nil
}

// DiscardIndexes frees the space of the offset and time indexes. Reads of the present batches then scan their headers. A restart
// rebuilds the indexes, unless later batches have added entries. Only the writer may call it.
func (s *Segment) DiscardIndexes() error {
	if s.Size() == 0 {
		return nil
	}
	if _, err := s.Acquire(); err != nil {
		return err
	}
	defer s.Release()
	_, _ = s.LargestTimestamp() // keeps it in memory; without it, retention uses the time of the last write
	s.indexMu.Lock()
	defer s.indexMu.Unlock()
	return s.dropIndexes()
}

// Trim frees the memory that only speeds up appends and lookups.
func (s *Segment) Trim() {
	s.offsets.Trim()
	s.times.Trim()
}
