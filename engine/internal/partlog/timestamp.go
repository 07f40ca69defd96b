package partlog

import (
	"errors"
	"math"

	"kserver/engine/internal/segment"
)

// OffsetForTimestamp finds the first record, in offset order, whose timestamp is ts (ms) or later, among the
// offsets from the local log start up to upTo (exclusive). epoch is the leader epoch of its batch. ok is false when
// there is none. Reads, and decompresses, one batch; it may wait for the disk.
//
// Errors: ErrCorrupt, ErrStorage, ErrLogClosed.
func (l *Log) OffsetForTimestamp(ts, upTo int64) (offset, timestamp int64, epoch int32, ok bool, err error) {
	if err := l.Load(); err != nil {
		return -1, -1, -1, false, err
	}
	found, err := l.searchSegments(ts, upTo, func(s *segment.Segment) (bool, error) {
		max, err := s.LargestTimestamp()
		return max >= ts, err
	})
	return found.Offset, found.Timestamp, found.Epoch, found.OK, err
}

// MaxTimestampOffset finds the first record with the largest timestamp of the segments, if it is below upTo
// (KIP-734). Results and errors are those of OffsetForTimestamp.
func (l *Log) MaxTimestampOffset(upTo int64) (offset, timestamp int64, epoch int32, ok bool, err error) {
	if err := l.Load(); err != nil {
		return -1, -1, -1, false, err
	}
	largest := int64(-1)
	for _, s := range l.segmentList() {
		ts, err := s.LargestTimestamp()
		if errors.Is(err, segment.ErrGone) {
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

// searchSegments looks for the first record with timestamp ts or later, in the segments that may
// contain such a record.
func (l *Log) searchSegments(ts, upTo int64, may func(*segment.Segment) (bool, error)) (segment.FoundRecord, error) {
	for _, s := range l.segmentList() {
		hit, err := may(s)
		if err == nil && hit {
			var found segment.FoundRecord
			if found, err = s.Search(ts, l.logStart.Load()); err == nil && found.OK {
				if found.Offset >= upTo {
					return segment.NotFound, nil
				}
				return found, nil
			}
		}
		if errors.Is(err, segment.ErrGone) {
			if err = l.Err(); err == nil { // another segment may have its records now
				return l.searchSegments(ts, upTo, may)
			}
			return segment.NotFound, err
		}
		if err != nil {
			l.suspect(max(s.Base, l.logStart.Load()), math.MaxInt32, err)
			return segment.NotFound, l.readFailed(err)
		}
	}
	return segment.NotFound, nil
}
