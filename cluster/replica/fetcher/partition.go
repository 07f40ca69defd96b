package fetcher

import (
	"cmp"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/internal/serial"
	"kserver/internal/throttle"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// partition is a fetcher's state for one partition.
type partition struct {
	id      metadata.PartitionID
	replica Replica
	log     *engine.Log // of replica
	epoch   int32       // leader epoch
	// synced is the fetch offset: the part of next that was durable at the last call of ready. told is
	// the one that was last sent to the leader.
	synced, told int64
	// next is the offset of the next record to fetch. lastEpoch is the leader epoch of the record before
	// next, or -1.
	next      int64
	lastEpoch int32
	start     int64 // the log start offset last sent to the leader
	// salvagedTo is the end of the last records that were taken from the old copy of a repair, or 0.
	salvagedTo int64
	state      fetchState
	// requestedIn is the number of the first fetch that requested the offset next, or 0 if none has
	// yet. Two fetches can be in flight. The response to an earlier fetch is about another offset, so
	// its records and its diverging epoch are stale.
	requestedIn  int
	listed       bool // in fetcher.changed
	ahead        bool // in fetcher.ahead
	failing      bool // the records fetched last could not be written
	leaderErrors int  // number of errors from the leader in this epoch
	inSession    bool
	backlog      backlog
	size         fetchSize
	reservation  throttle.Reservation // for the next fetch of an arriving replica
	// hasRoom is set after a full disk has refused records, and reports whether they would fit now.
	hasRoom func() bool
}

type fetchState int8

const (
	starting fetchState = iota // waiting for the log to be synced
	fetching
	backingOff // backing off after an error, or throttled
	restarting // waiting to restart after the records in tiered storage
	ended      // removed from the fetcher
)

// writer returns the fetcher's only means to change the log. The fetcher learns of
// a new leader epoch later than the log does.
func (part *partition) writer() engine.Writer { return part.log.AsFollower(part.epoch) }

// moveTo sets the partition's fetch offset and last fetched epoch.
func (part *partition) moveTo(next int64, lastEpoch int32) {
	part.next, part.lastEpoch, part.requestedIn = next, lastEpoch, 0
}

// awaits reports whether the response to the fetch with the given number is about the partition's next offset.
func (part *partition) awaits(number int) bool {
	return part.state == fetching && part.requestedIn > 0 && number >= part.requestedIn
}

// processPartition processes one partition of a fetch response. It may wait for the disk.
func (f *fetcher) processPartition(part *partition, data *kmsg.FetchResponseTopicPartition) {
	switch code := protocol.ErrorCode(data.ErrorCode); {
	case code == protocol.FencedLeaderEpoch: // the metadata will name the new leader
		f.end(part, errFenced)
	case code == protocol.OffsetOutOfRange:
		part.state = backingOff
		f.forget(part)
		f.stuck = append(f.stuck, part)
	case code == protocol.OffsetMovedToTieredStorage:
		f.offsetMoved(part, data.LogStartOffset)
	case code == protocol.CorruptMessage && f.salvage(part):
	case code != protocol.None:
		f.backOff(part, min(minErrorBackoff<<min(part.leaderErrors, 10), maxErrorBackoff))
		part.leaderErrors++
	case data.DivergingEpoch.EndOffset >= 0:
		f.diverged(part, data)
	default:
		f.admit(part, data)
	}
}

// admit appends a response, unless the replica must copy the partition again from the start.
func (f *fetcher) admit(part *partition, data *kmsg.FetchResponseTopicPartition) {
	switch verdict, err := part.replica.Admit(part.epoch, data); {
	case err != nil:
		f.failed(part, err)
	case verdict == Append:
		f.append(part, data)
	case verdict == StartAgain || f.saveAndEmpty(part):
		f.truncateFully(part, data.LogStartOffset, "the leader may have removed tombstones that this replica lacks")
	}
}

// saveAndEmpty removes all local records, and reports whether it could. Unlike a full truncation, it saves the committed ones.
func (f *fetcher) saveAndEmpty(part *partition) bool {
	if err := part.writer().TruncateTo(part.log.LocalLogStartOffset()); err != nil {
		f.failed(part, err)
		return false
	}
	part.replica.Truncated()
	return true
}

// append appends the fetched records and applies the leader's high watermark and log start offset.
func (f *fetcher) append(part *partition, data *kmsg.FetchResponseTopicPartition) {
	log := part.log
	if len(data.RecordBatches) > 0 {
		info, err := f.appendInGroup(part, data.RecordBatches)
		if errors.Is(err, engine.ErrUnexpectedOffset) {
			if base, ok := startsInside(log, data.RecordBatches); ok {
				if err = part.writer().TruncateFullyAndStartAt(base); err == nil {
					part.replica.Truncated()
					info, err = f.appendInGroup(part, data.RecordBatches)
				}
			}
		}
		switch {
		case errors.Is(err, engine.ErrUnexpectedOffset): // another fetch already delivered these records
			f.begin(part)
			return
		case err != nil:
			_ = part.followOffsets(data) // DeleteRecords must be able to free a full disk
			if errors.Is(err, engine.ErrDiskFull) {
				part.hasRoom = log.RoomFor(data.RecordBatches)
			}
			f.failed(part, err)
			return
		}
		if ms := protocol.AppendedMs(data); ms > 0 {
			err = part.writer().Backdate(ms)
		}
		if err := cmp.Or(err, part.replica.Appended(part.epoch, data.HighWatermark)); err != nil {
			f.failed(part, err)
			return
		}
		f, part = f.appended(part, data, info)
	}
	f.takeOffsets(part, data)
}

// appended moves a partition past the records that were just appended. Its results are those of scheduleNext.
func (f *fetcher) appended(part *partition, data *kmsg.FetchResponseTopicPartition, info engine.AppendInfo) (*fetcher, *partition) {
	part.failing = false
	f.processing.bytes += len(data.RecordBatches)
	pause := f.pauseAfter(part, len(data.RecordBatches), info.LastOffset+1, data.HighWatermark)
	part.moveTo(info.LastOffset+1, part.log.LatestEpoch())
	size := part.size.after(data.HighWatermark-part.next, pause > 0)
	f, part = f.scheduleNext(part, pause, part.next < data.HighWatermark)
	part.size = size
	return f, part
}

// takeOffsets is followOffsets, after which the leader hears of a new log start offset.
func (f *fetcher) takeOffsets(part *partition, data *kmsg.FetchResponseTopicPartition) {
	f.cfg.Yield("taking the leader's offsets")
	if err := part.followOffsets(data); err != nil {
		f.failed(part, err)
	} else if part.log.LogStartOffset() != part.start {
		f.markChanged(part)
	}
}

// appendInGroup appends batches, which share a commit round with the other partitions of the response.
func (f *fetcher) appendInGroup(part *partition, batches []byte) (engine.AppendInfo, error) {
	info, err := part.writer().Replicate(engine.OnWorker, batches, &f.commits)
	if f.uncommitted += len(batches); f.uncommitted >= engine.CommitGroupBytes {
		f.commit()
	}
	return info, err
}

// commit asks for the commit round of the appends so far. It does not block.
func (f *fetcher) commit() {
	f.commits.Commit(f.loop)
	f.uncommitted = 0
}

// followOffsets applies the leader's high watermark and log start offset.
func (part *partition) followOffsets(data *kmsg.FetchResponseTopicPartition) error {
	part.replica.LeaderResponded(part.epoch, data)
	return part.writer().FollowLogStart(data.LogStartOffset)
}

// scheduleNext schedules a partition's next fetch after an append and a pause. behind is true
// if the log ends below the leader's high watermark. scheduleNext returns the fetcher that now has
// the partition, and the partition's state in that fetcher.
//
// A partition moves to the other fetcher of the pair only while this one has no fetch in flight. The
// next fetch removes the partition from this session, so the leader never receives an old offset from
// this session after a newer offset from the other.
func (f *fetcher) scheduleNext(part *partition, pause time.Duration, behind bool) (*fetcher, *partition) {
	if behind != f.isCatchUp && f.inFlight == 0 {
		reservation := part.reservation
		f, part = f.pair, f.pair.add(part.replica, part.epoch)
		part.reservation = reservation
	}
	switch {
	case pause > 0:
		f.backOff(part, pause)
	case part.state == starting:
		f.begin(part)
	default:
		f.markChanged(part)
		f.awaitSync(part)
	}
	return f, part
}

// truncation is a pending truncation of a log to the offset end.
type truncation struct {
	part *partition
	end  int64
}

// startsInside reports whether log is empty and starts inside the first of batches, as DeleteRecords can
// cause, and returns that batch's base offset. As in Kafka, the log must then restart there to take the batch.
func startsInside(log *engine.Log, batches []byte) (base int64, ok bool) {
	b, _, err := recordbatch.Next(batches)
	if err != nil {
		return 0, false
	}
	end := log.LogEndOffset()
	return b.BaseOffset(), end == log.LogStartOffset() && b.BaseOffset() < end && end < b.NextOffset()
}

// diverged schedules the truncation of a partition to the end of the largest epoch that it shares with
// the leader (KIP-101, KIP-279). If that offset is below the local log start offset, or the epoch that
// diverges is that of expired records, the replica has no record to keep, and the log is truncated fully.
func (f *fetcher) diverged(part *partition, data *kmsg.FetchResponseTopicPartition) {
	log := part.log
	epoch, end := data.DivergingEpoch.Epoch, data.DivergingEpoch.EndOffset
	if _, own := log.EndOffsetForEpoch(epoch, -1); own >= 0 {
		end = min(end, own)
	}
	if start := log.LocalLogStartOffset(); end < start || start == log.LogEndOffset() {
		if f.saveAndEmpty(part) {
			f.truncateFully(part, data.LogStartOffset, noSharedOffsets)
		}
		return
	}
	f.cfg.Logger.Info("truncating a replica that diverges from its leader", "topic", part.log.TopicPartition().Topic,
		"partition", part.id.Index, "leader", f.leader, "epoch", part.epoch, "from", log.LogEndOffset(), "to", end)
	f.truncations = append(f.truncations, truncation{part, end})
}

// truncate truncates all diverged partitions in one step. The next fetch continues from their new log
// end offsets.
func (f *fetcher) truncate() {
	if len(f.truncations) == 0 {
		return
	}
	to := make([]engine.Truncation, len(f.truncations))
	for i, t := range f.truncations {
		to[i] = engine.Truncation{By: t.part.writer(), Offset: t.end}
	}
	f.cfg.Yield("truncating logs")
	failed := f.cfg.Logs.Truncate(to)
	f.cfg.Yield("reporting truncations")
	for _, t := range f.truncations {
		if err := failed[t.part.log]; err != nil {
			f.failed(t.part, err)
			continue
		}
		t.part.replica.Truncated()
		f.seekToLogEnd(t.part)
	}
	f.truncations = nil
}

// fetchLogStartOffsets asks the leader for the log start offsets of the partitions that cannot fetch.
func (f *fetcher) fetchLogStartOffsets() {
	if len(f.stuck) == 0 {
		return
	}
	node, ok := f.cfg.Nodes(f.leader)
	parts := f.stuck
	f.stuck = nil
	again := func() {
		for _, part := range parts {
			switch {
			case part.state != backingOff:
			case part.hasRoom != nil:
				f.failed(part, engine.ErrDiskFull)
			default:
				f.backOff(part, metadataBackoff)
			}
		}
	}
	if !ok {
		again()
		return
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.ReplicaID = 7, f.cfg.NodeID
	byTopic := map[string]*partition{}
	for _, part := range parts {
		t, p := kmsg.NewListOffsetsRequestTopic(), kmsg.NewListOffsetsRequestTopicPartition()
		t.Topic = part.log.TopicPartition().Topic
		p.Partition, p.CurrentLeaderEpoch, p.Timestamp = part.id.Index, part.epoch, protocol.EarliestTimestamp
		t.Partitions = append(t.Partitions, p)
		req.Topics = append(req.Topics, t)
		byTopic[part.log.TopicPartition().String()] = part
	}
	f.cfg.Peers.Send(node, "control", req, f.cfg.Replication.SocketTimeout, func(r kmsg.Response, err error) {
		f.exec.Post(func() {
			if resp, ok := r.(*kmsg.ListOffsetsResponse); ok && err == nil {
				for _, t := range resp.Topics {
					for _, p := range t.Partitions {
						part := byTopic[engine.TopicPartition{Topic: t.Topic, Partition: p.Partition}.String()]
						if part != nil && part.state == backingOff && p.ErrorCode == 0 {
							f.leaderStartsAt(part, p.Offset)
						}
					}
				}
			}
			again()
			f.fetch()
		})
	})
}

// awaitRoom replaces a fetch whose records would only be discarded. The leader's log start offset still matters, because deleted
// records free the disk. One request asks for that of all such partitions.
func (f *fetcher) awaitRoom(part *partition) {
	if f.stuck = append(f.stuck, part); len(f.stuck) == 1 {
		serial.After(f.cfg.Clock, f.exec, maxErrorBackoff, f.fetchLogStartOffsets)
	}
}

// leaderStartsAt handles a result of fetchLogStartOffsets.
func (f *fetcher) leaderStartsAt(part *partition, start int64) {
	switch {
	case part.hasRoom == nil && part.mustRestartAt(start):
		f.truncateFully(part, start, noSharedOffsets)
	case start > part.start: // one fetch takes the offset, and another tells the leader
		part.hasRoom = nil
	}
}

// mustRestartAt reports whether a leader with the log start offset start has deleted the records that this
// replica needs next, or this replica is empty. Otherwise the next fetch decides what to do.
func (part *partition) mustRestartAt(start int64) bool {
	log := part.log
	end := log.LogEndOffset()
	return start > end || log.LocalLogStartOffset() == end
}

const noSharedOffsets = "the replica shares no offsets with its leader"

// truncateFully truncates a partition fully and restarts it at the leader's log start offset.
func (f *fetcher) truncateFully(part *partition, start int64, reason string) {
	log := part.log
	f.cfg.Logger.Info("truncating a replica fully", "reason", reason, "topic", part.log.TopicPartition().Topic,
		"partition", part.id.Index, "leader", f.leader, "epoch", part.epoch, "from", log.LogEndOffset(), "to", start)
	f.cfg.Yield("truncating a log fully")
	if err := part.writer().TruncateFullyAndStartAt(start); err != nil {
		f.failed(part, err)
		return
	}
	part.replica.Truncated()
	part.state = fetching
	f.seekToLogEnd(part)
}
