package replica

import "kserver/protocol"

// Special timestamps that a ListOffsets request may use instead of a time.
const (
	LatestTimestamp                = -1
	EarliestTimestamp              = -2
	MaxTimestamp                   = -3 // KIP-734
	EarliestLocalTimestamp         = -4 // KIP-405
	LatestTieredTimestamp          = -5 // KIP-1005
	EarliestPendingUploadTimestamp = -6 // KIP-1023
)

// OffsetAndTimestamp is the result of an offset lookup. Fields without a value are -1.
type OffsetAndTimestamp struct {
	Offset      int64
	Timestamp   int64 // ms
	LeaderEpoch int32
}

var nothingFound = OffsetAndTimestamp{Offset: -1, Timestamp: -1, LeaderEpoch: -1}

// ListOffset finds the offset for a timestamp (ms) or a special timestamp. It may read the log. There
// is no tiered storage, so all records are local and none is tiered.
func (p *Partition) ListOffset(timestamp int64, currentLeaderEpoch int32, iso Isolation) (OffsetAndTimestamp, *protocol.Error) {
	if _, err := p.checkLeader(currentLeaderEpoch); err != nil {
		return nothingFound, err
	}
	return p.findOffset(timestamp, iso)
}

// ListOwnOffset is like ListOffset, but searches up to the log end offset and also works on a follower.
func (p *Partition) ListOwnOffset(timestamp int64, currentLeaderEpoch int32) (OffsetAndTimestamp, *protocol.Error) {
	if _, err := p.check(currentLeaderEpoch, true); err != nil {
		return nothingFound, err
	}
	return p.findOffset(timestamp, ReadLogEnd)
}

func (p *Partition) findOffset(timestamp int64, iso Isolation) (OffsetAndTimestamp, *protocol.Error) {
	bound := p.readBound(iso)
	switch timestamp {
	case LatestTimestamp:
		if iso != ReadLogEnd && p.highWatermarkStale() {
			return nothingFound, errOffsetNotAvailable
		}
		return OffsetAndTimestamp{Offset: bound, Timestamp: -1, LeaderEpoch: p.leadership.Load().LeaderEpoch}, nil
	case EarliestTimestamp, EarliestLocalTimestamp:
		start := p.log.LogStartOffset()
		epoch := p.log.EpochForOffset(start)
		if start == p.log.LogEndOffset() {
			epoch = p.leadership.Load().LeaderEpoch // the epoch of the next record
		}
		return OffsetAndTimestamp{Offset: start, Timestamp: -1, LeaderEpoch: epoch}, nil
	case LatestTieredTimestamp, EarliestPendingUploadTimestamp:
		return nothingFound, nil
	}
	if timestamp < 0 && timestamp != MaxTimestamp {
		return nothingFound, ErrUnsupportedTimestamp
	}
	var found OffsetAndTimestamp
	var ok bool
	var err error
	if timestamp == MaxTimestamp {
		found.Offset, found.Timestamp, found.LeaderEpoch, ok, err = p.log.MaxTimestampOffset(bound)
	} else {
		found.Offset, found.Timestamp, found.LeaderEpoch, ok, err = p.log.OffsetForTimestamp(timestamp, bound)
	}
	switch {
	case err != nil:
		return nothingFound, KafkaError(err)
	case !ok || found.Offset >= bound:
		if iso != ReadLogEnd && p.highWatermarkStale() {
			return nothingFound, errOffsetNotAvailable
		}
		return nothingFound, nil
	}
	return found, nil
}

// EpochEndOffset serves OffsetForLeaderEpoch. It returns the largest epoch that is not newer than the
// requested epoch, and its end offset (exclusive). Both are -1 if the requested epoch is newer than
// all known epochs.
func (p *Partition) EpochEndOffset(requested, currentLeaderEpoch int32) (protocol.EpochEndOffset, *protocol.Error) {
	if _, err := p.checkLeader(currentLeaderEpoch); err != nil {
		return protocol.EpochEndOffset{Epoch: -1, EndOffset: -1}, err
	}
	epoch, end := p.endOfEpoch(requested)
	return protocol.EpochEndOffset{Epoch: epoch, EndOffset: end}, nil
}

func (p *Partition) endOfEpoch(epoch int32) (found int32, end int64) {
	return p.log.EndOffsetForEpoch(epoch, p.leadership.Load().LeaderEpoch)
}
