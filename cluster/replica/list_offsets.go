package replica

import (
	"kserver/internal/planted"
	"kserver/protocol"
)

// OffsetAndTimestamp is the result of an offset lookup. Fields without a value are -1.
type OffsetAndTimestamp struct {
	Offset      int64
	Timestamp   int64 // ms
	LeaderEpoch int32
}

var nothingFound = OffsetAndTimestamp{Offset: -1, Timestamp: -1, LeaderEpoch: -1}

// OffsetQuery asks for the offset of a timestamp (ms) or of a special timestamp.
type OffsetQuery struct {
	Timestamp          int64
	CurrentLeaderEpoch int32 // -1 if unknown
	Isolation          Isolation
	AnyReplica         bool // a follower may answer
}

// ListOffset is FindOffset on the leader, for callers that do not wait for remote data.
func (p *Partition) ListOffset(timestamp int64, currentLeaderEpoch int32, iso Isolation) (OffsetAndTimestamp, *protocol.Error) {
	return p.FindOffset(&OffsetQuery{Timestamp: timestamp, CurrentLeaderEpoch: currentLeaderEpoch, Isolation: iso}, nil)
}

// FindOffset answers a query. It may block on the disk. A search that needs remote data fails with
// ErrRemotePending, and later wakes w unless it is nil; see OffsetLookup.
func (p *Partition) FindOffset(q *OffsetQuery, w RemoteWaiter) (OffsetAndTimestamp, *protocol.Error) {
	if _, err := p.check(q.CurrentLeaderEpoch, q.AnyReplica); err != nil {
		return nothingFound, err
	}
	timestamp, iso := q.Timestamp, q.Isolation
	bound := p.readBound(iso)
	switch timestamp {
	case protocol.LatestTimestamp:
		if iso != ReadLogEnd && p.HighWatermarkStale() {
			return nothingFound, errOffsetNotAvailable
		}
		return OffsetAndTimestamp{Offset: bound, Timestamp: -1, LeaderEpoch: p.leadership.Load().LeaderEpoch}, nil
	case protocol.EarliestTimestamp:
		return p.atOffset(p.log.LogStartOffset()), nil
	case protocol.EarliestLocalTimestamp:
		return p.atOffset(p.log.LocalLogStartOffset()), nil
	case protocol.LatestTieredTimestamp:
		return p.latestTiered(), nil
	case protocol.EarliestPendingUploadTimestamp:
		return p.earliestPendingUpload(bound), nil
	}
	if timestamp < 0 && timestamp != protocol.MaxTimestamp {
		return nothingFound, ErrUnsupportedTimestamp
	}
	found, ok, err := p.search(timestamp, bound, w)
	switch {
	case err != nil:
		return nothingFound, KafkaError(err)
	case !ok || found.Offset >= bound:
		if iso != ReadLogEnd && p.HighWatermarkStale() {
			return nothingFound, errOffsetNotAvailable
		}
		return nothingFound, nil
	}
	return found, nil
}

// atOffset returns an offset with its leader epoch, and without a timestamp.
func (p *Partition) atOffset(offset int64) OffsetAndTimestamp {
	epoch := p.log.EpochForOffset(offset)
	if offset == p.log.LogEndOffset() {
		epoch = p.leadership.Load().LeaderEpoch // the epoch of the next record
	}
	return OffsetAndTimestamp{Offset: offset, Timestamp: -1, LeaderEpoch: epoch}
}

// search finds the record for a timestamp (ms) or for protocol.MaxTimestamp in the whole log. It starts again if
// local segments were deleted meanwhile, because it may have missed their records.
func (p *Partition) search(timestamp, bound int64, w RemoteWaiter) (found OffsetAndTimestamp, ok bool, err error) {
	for {
		localStart := p.log.LocalLogStartOffset()
		if start := p.log.LogStartOffset(); start < localStart {
			found, ok, err = p.searchRemote(timestamp, bound, start, localStart, w)
		} else {
			found, ok, err = p.searchLocal(timestamp, bound)
		}
		if err != nil || p.log.LocalLogStartOffset() == localStart {
			return found, ok, err
		}
	}
}

// searchLocal is search for the local segments.
func (p *Partition) searchLocal(timestamp, bound int64) (found OffsetAndTimestamp, ok bool, err error) {
	if timestamp == protocol.MaxTimestamp {
		found.Offset, found.Timestamp, found.LeaderEpoch, ok, err = p.log.MaxTimestampOffset(bound)
	} else {
		found.Offset, found.Timestamp, found.LeaderEpoch, ok, err = p.log.OffsetForTimestamp(timestamp, bound)
	}
	return found, ok, err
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
	l := p.leadership.Load()
	if epoch >= 0 && epoch < l.Mirror.FirstEpoch && !planted.Is(planted.MirrorRewindsClients) {
		return epoch, min(l.Mirror.Cut, p.log.LogEndOffset()) // an epoch of the source, whose log equals this one up to the cut
	}
	return p.log.EndOffsetForEpoch(epoch, l.LeaderEpoch)
}
