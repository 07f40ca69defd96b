package segment

import (
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/vfs"
)

// LargestTimestamp is the segment's largest record timestamp, from memory or the time index; -1 if it holds
// no timestamp.
func (s *Segment) LargestTimestamp() (int64, error) {
	if ts := s.maxTimestamp.Load(); ts != unknownTimestamp {
		return ts, nil
	}
	f, err := s.Acquire()
	if err != nil {
		return 0, err
	}
	defer s.Release()
	if err := s.ensureIndexes(f); err != nil {
		return 0, err
	}
	if e, ok := s.times.LastEntry(); ok && s.maxTimestamp.CompareAndSwap(unknownTimestamp, e.Timestamp) {
		s.maxAt.Store(e.RelOffset)
	}
	s.maxTimestamp.CompareAndSwap(unknownTimestamp, -1)
	return s.maxTimestamp.Load(), nil
}

// RetentionTimestamp is the time, in ms, that the segment's age counts from: its largest record timestamp, or the last write if its
// records have none. Kafka's LogSegment.largestTimestamp. The segment has a file.
func (s *Segment) RetentionTimestamp() (int64, error) {
	ts, err := s.LargestTimestamp()
	if err != nil || ts >= 0 {
		return ts, err
	}
	written, err := s.LastWrite()
	return written.UnixMilli(), err
}

// LocalRetentionTimestamp is RetentionTimestamp, except that a timestamp in the future does not keep a
// segment on the local disk.
func (s *Segment) LocalRetentionTimestamp(now int64) (int64, error) {
	ts, err := s.RetentionTimestamp()
	if err != nil || ts <= now {
		return ts, err
	}
	written, err := s.LastWrite()
	return written.UnixMilli(), err
}

// LastWrite is the time of the last write to the log file.
func (s *Segment) LastWrite() (time.Time, error) {
	info, err := s.pool.fs.Stat(s.Path())
	if vfs.IsNotExist(err) {
		err = ErrGone
	}
	return info.ModTime, err
}

// AppendedMs is LastWrite in ms, from memory and rounded up to a second. It is 0 for a new segment without records.
func (s *Segment) AppendedMs() int64 { return 1000 * int64(s.appended.Load()) }

func (s *Segment) setAppended(ms int64) {
	s.appended.Store(uint32(min(max(0, ms+999)/1000, math.MaxUint32)))
}

// setOffsetOfMax stores the offset that has the largest timestamp, or -1.
func (s *Segment) setOffsetOfMax(offset int64) { s.maxAt.Store(int32(max(-1, offset-s.Base))) }

// Backdate makes ms the time of the last write, if it is earlier. Only the segment's writer may call it.
func (s *Segment) Backdate(ms int64) error {
	if ms >= s.AppendedMs() {
		return nil
	}
	s.setAppended(ms)
	return s.pool.fs.SetModTime(s.Path(), time.UnixMilli(ms))
}

// FirstWrite is the time in ms of the first append, of the creation before that, or of the last append for a segment found on disk.
func (s *Segment) FirstWrite() int64 { return s.firstWriteMs.Load() }

// FirstTimestamp is the largest timestamp of the first batch, from memory or its header, or -1 if there is none.
func (s *Segment) FirstTimestamp() (int64, error) {
	if ts := s.firstTimestamp.Load(); ts >= 0 || s.Size() == 0 {
		return ts, nil
	}
	f, err := s.Acquire()
	if err != nil {
		return -1, err
	}
	defer s.Release()
	err = s.readFirstTimestamp(f, s.Size())
	return s.firstTimestamp.Load(), err
}

// readFirstTimestamp sets firstTimestamp from the first size bytes of the log file.
func (s *Segment) readFirstTimestamp(f vfs.File, size int64) error {
	var w ondisk.HeaderWalk
	w.Open(f, size, place.OnWorker)
	defer w.Close()
	b, _, err := w.At(0)
	if err == io.EOF {
		b.MaxTimestamp, err = -1, nil
	}
	if err == nil {
		s.firstTimestamp.Store(b.MaxTimestamp)
	}
	return err
}

// Age is the age in ms of the active segment when it gets a record with the given timestamp: by record timestamps if its first
// append had one, otherwise by the clock.
func (s *Segment) Age(timestamp int64, nowMs func() int64) int64 {
	if first := s.firstTimestamp.Load(); first >= 0 {
		return timestamp - first
	}
	return nowMs() - s.FirstWrite()
}

// FoundRecord is the result of a search by timestamp.
type FoundRecord struct {
	Offset, Timestamp int64
	Epoch             int32
	OK                bool
}

var NotFound = FoundRecord{Offset: -1, Timestamp: -1, Epoch: -1}

// Search looks for the first record with timestamp ts or later, at or above the offset start.
func (s *Segment) Search(ts, start int64) (FoundRecord, error) {
	f, err := s.Acquire()
	if err != nil {
		return NotFound, err
	}
	defer s.Release()
	if err := s.ensureIndexes(f); err != nil {
		return NotFound, err
	}
	size := s.Size()
	// Everything up to the entry's offset is older than ts.
	from := max(start, s.Base)
	entry, indexed, err := s.times.Find(func(e index.TimeEntry) bool { return e.Timestamp < ts }, place.OnWorker)
	if err != nil && !errors.Is(err, index.ErrDamaged) {
		return NotFound, err
	}
	if indexed && err == nil {
		// Ignore a wrong index entry: the search then starts earlier and finds the same record.
		ok, err := s.timeEntryMatches(f, entry, size)
		if err != nil {
			return NotFound, err
		}
		if ok {
			from = max(from, s.Base+int64(entry.RelOffset)+1)
		}
	}
	b, found, err := s.Locate(f, from, size, place.OnWorker)
	if err != nil || !found {
		return NotFound, err
	}
	var w ondisk.HeaderWalk
	w.Open(f, size, place.OnWorker)
	defer w.Close()
	for pos := b.Position; ; {
		at, _, err := w.At(pos)
		if err == io.EOF {
			return NotFound, nil
		}
		if err != nil {
			return NotFound, fmt.Errorf("%s: %w", s.Path(), err)
		}
		if at.MaxTimestamp >= ts {
			if r, err := SearchBatch(f, at, ts, start); err != nil || r.OK {
				return r, err
			}
		}
		pos = at.End()
	}
}

// SearchBatch looks inside one batch, whose max timestamp is ts or later.
//
// If the batch is malformed, or no record is as new as its header claims, the header decides: the
// result is the batch's first offset. So a search skips no record, and decodes few bad batches.
func SearchBatch(f vfs.File, at ondisk.BatchInfo, ts, start int64) (FoundRecord, error) {
	b, err := ondisk.ReadBatch(f, at)
	if err != nil || b.Count() == 0 {
		return NotFound, err
	}
	deleted := false // a matching record is below the log start offset
	for r, err := range b.StoredRecords(0) {
		if err != nil {
			deleted = false
			break
		}
		offset, time := at.BaseOffset+int64(r.OffsetDelta), b.Timestamp(&r)
		if time >= ts && offset >= start {
			return FoundRecord{offset, time, b.PartitionLeaderEpoch(), true}, nil
		}
		deleted = deleted || time >= ts
	}
	if deleted {
		return NotFound, nil
	}
	return FoundRecord{max(at.BaseOffset, start), at.MaxTimestamp, b.PartitionLeaderEpoch(), true}, nil
}
