package engine

import (
	"errors"
	"fmt"
	"io"
	"math"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// OffsetForTimestamp finds the first record, in offset order, whose timestamp is ts (ms) or later, among the
// offsets from the local log start up to upTo (exclusive). epoch is the leader epoch of its batch. ok is false when
// there is none. Reads, and decompresses, one batch; it may wait for the disk.
//
// Errors: ErrCorrupt, ErrStorage, ErrLogClosed.
func (l *Log) OffsetForTimestamp(ts, upTo int64) (offset, timestamp int64, epoch int32, ok bool, err error) {
	if err := l.ensureLoaded(); err != nil {
		return -1, -1, -1, false, err
	}
	found, err := l.searchSegments(ts, upTo, func(s *LogSegment) (bool, error) {
		max, err := s.largestTimestamp()
		return max >= ts, err
	})
	return found.offset, found.timestamp, found.epoch, found.ok, err
}

// MaxTimestampOffset finds the first record with the largest timestamp of the segments, if it is below upTo
// (KIP-734). Results and errors are those of OffsetForTimestamp.
func (l *Log) MaxTimestampOffset(upTo int64) (offset, timestamp int64, epoch int32, ok bool, err error) {
	if err := l.ensureLoaded(); err != nil {
		return -1, -1, -1, false, err
	}
	largest := int64(-1)
	for _, s := range l.segmentList() {
		ts, err := s.largestTimestamp()
		if errors.Is(err, errSegmentGone) {
			if err = l.Err(); err == nil { // another segment may have its records now
				return l.MaxTimestampOffset(upTo)
			}
			return -1, -1, -1, false, err
		}
		if err != nil {
			return -1, -1, -1, false, l.readFailed(err)
		}
		largest = max(largest, ts)
	}
	if largest < 0 { // no record has a timestamp: use the first
		if start := l.localStart(); start < min(upTo, l.logEnd.Load()) {
			return start, -1, l.epochs.at(start), true, nil
		}
		return -1, -1, -1, false, nil
	}
	return l.OffsetForTimestamp(largest, upTo)
}

// foundRecord is the result of a search by timestamp.
type foundRecord struct {
	offset, timestamp int64
	epoch             int32
	ok                bool
}

var notFound = foundRecord{offset: -1, timestamp: -1, epoch: -1}

// searchSegments looks for the first record with timestamp ts or later, in the segments that may
// contain such a record.
func (l *Log) searchSegments(ts, upTo int64, may func(*LogSegment) (bool, error)) (foundRecord, error) {
	for _, s := range l.segmentList() {
		hit, err := may(s)
		if err == nil && hit {
			var found foundRecord
			if found, err = l.searchSegment(s, ts); err == nil && found.ok {
				if found.offset >= upTo {
					return notFound, nil
				}
				return found, nil
			}
		}
		if errors.Is(err, errSegmentGone) {
			if err = l.Err(); err == nil { // another segment may have its records now
				return l.searchSegments(ts, upTo, may)
			}
			return notFound, err
		}
		if err != nil {
			l.suspect(max(s.base, l.logStart.Load()), math.MaxInt32, err)
			return notFound, l.readFailed(err)
		}
	}
	return notFound, nil
}

// searchSegment looks for the first record with timestamp ts or later, at or above the log start.
func (l *Log) searchSegment(s *LogSegment, ts int64) (foundRecord, error) {
	f, err := s.acquire()
	if err != nil {
		return notFound, err
	}
	defer s.release()
	if err := s.ensureIndexes(f); err != nil {
		return notFound, err
	}
	l.viewMu.Lock()
	size := s.size.Load()
	start := l.logStart.Load()
	l.viewMu.Unlock()
	// Everything up to the entry's offset is older than ts.
	from := max(start, s.base)
	entry, indexed, err := s.times.Find(func(e index.TimeEntry) bool { return e.Timestamp < ts }, false)
	if err != nil && !errors.Is(err, index.ErrDamaged) {
		return notFound, err
	}
	if indexed && err == nil {
		// Ignore a wrong index entry: the search then starts earlier and finds the same record.
		ok, err := s.timeEntryMatches(f, entry, size)
		if err != nil {
			return notFound, err
		}
		if ok {
			from = max(from, s.base+int64(entry.RelOffset)+1)
		}
	}
	b, found, err := s.locate(f, from, size, false)
	if err != nil || !found {
		return notFound, err
	}
	var w ondisk.HeaderWalk
	w.Open(f, size, false)
	defer w.Close()
	for pos := b.Position; ; {
		at, _, err := w.At(pos)
		if err == io.EOF {
			return notFound, nil
		}
		if err != nil {
			return notFound, fmt.Errorf("%s.log: %w", s.prefix(), err)
		}
		if at.MaxTimestamp >= ts {
			if r, err := searchBatch(f, at, ts, start); err != nil || r.ok {
				return r, err
			}
		}
		pos = at.End()
	}
}

// searchBatch looks inside one batch, whose max timestamp is ts or later.
//
// If the batch is malformed, or no record is as new as its header claims, the header decides: the
// result is the batch's first offset. So a search skips no record, and decodes few bad batches.
func searchBatch(f vfs.File, at ondisk.BatchInfo, ts, start int64) (foundRecord, error) {
	b, err := ondisk.ReadBatch(f, at)
	if err != nil || b.Count() == 0 {
		return notFound, err
	}
	deleted := false // a matching record is below the log start offset
	for r, err := range b.StoredRecords(0) {
		if err != nil {
			deleted = false
			break
		}
		offset, time := at.BaseOffset+int64(r.OffsetDelta), b.Timestamp(&r)
		if time >= ts && offset >= start {
			return foundRecord{offset, time, b.PartitionLeaderEpoch(), true}, nil
		}
		deleted = deleted || time >= ts
	}
	if deleted {
		return notFound, nil
	}
	return foundRecord{max(at.BaseOffset, start), at.MaxTimestamp, b.PartitionLeaderEpoch(), true}, nil
}
