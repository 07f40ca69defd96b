package replica

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/engine"
	"kserver/internal/planted"
	"kserver/protocol"
)

// fetched is a partition that a fetcher copies.
type fetched struct {
	partitionKey
	p     *Partition
	epoch int32 // the leader's
	// next is the offset to fetch: all before it is synced here. lastEpoch is the leader epoch of the
	// record before it, -1 for none.
	next      int64
	lastEpoch int32
	start     int64 // of the log, as the leader was told last
	state     fetchState
	// named is the number of the first fetch that asked for next, 0 before. Two fetches can be under way, and the answer to
	// an older one is about another place: what it says of records and of their truncation is out of date.
	named     int
	listed    bool // in fetcher.changed
	failing   bool // what it fetched last could not be written
	refused   int  // by the leader, in this epoch
	inSession bool
}

type fetchState int8

const (
	starting fetchState = iota // until its log is synced
	fetching
	resting // after an error: it is not fetched for a while
	ended   // the fetcher has nothing to do with it any more
)

// moveTo changes the place of a partition: the next record is to be fetched from another offset.
func (part *fetched) moveTo(next int64, lastEpoch int32) {
	part.next, part.lastEpoch, part.named = next, lastEpoch, 0
}

// takePartition takes what the leader tells about a partition.
func (f *fetcher) takePartition(part *fetched, data *kmsg.FetchResponseTopicPartition) {
	switch code := protocol.ErrorCode(data.ErrorCode); {
	case code == protocol.FencedLeaderEpoch: // the metadata will say who leads
		f.end(part, errNotLeader)
	case code == protocol.OffsetOutOfRange:
		part.state = resting
		f.forget(part)
		f.behind = append(f.behind, part)
	case code != protocol.None:
		f.rest(part, min(restAfterError<<min(part.refused, 10), restAfterErrors))
		part.refused++
	case data.DivergingEpoch.EndOffset >= 0:
		f.diverged(part, data)
	default:
		if ok, err := part.p.mayContinue(part.epoch, data.HighWatermark); err != nil {
			f.failed(part, err)
		} else if ok {
			f.append(part, data)
		} else {
			f.beginAnew(part, data.LogStartOffset, "the leader epoch changed during the first copy of a compacted partition")
		}
	}
}

// append copies records, and what else the leader says.
func (f *fetcher) append(part *fetched, data *kmsg.FetchResponseTopicPartition) {
	log := part.p.log
	if len(data.RecordBatches) > 0 {
		info, err := log.AppendAsFollower(data.RecordBatches, part.epoch)
		switch {
		case errors.Is(err, engine.ErrUnexpectedOffset): // another fetch has brought it
			f.begin(part)
			return
		case err != nil:
			f.failed(part, err)
			return
		}
		part.failing = false
		part.moveTo(info.LastOffset+1, log.LatestEpoch())
		f, part = f.goOn(part, len(data.RecordBatches), part.next < data.HighWatermark)
	}
	part.p.heard(part.epoch, data.HighWatermark, protocol.UnderReplicated(data))
	if err := log.FollowLogStart(data.LogStartOffset); err != nil {
		f.failed(part, err)
	} else if log.LogStartOffset() != part.start {
		f.tell(part)
	}
}

// goOn has a partition fetched again after so many bytes were appended. behind says that the
// partition has not reached the high watermark. It returns which fetcher has the partition now.
//
// A partition moves to the twin only while no fetch is under way here. The next one forgets the
// partition, so the leader hears no old offset from this session after a newer one from the twin's.
func (f *fetcher) goOn(part *fetched, bytes int, behind bool) (*fetcher, *fetched) {
	if behind != f.catchesUp && f.waiting == 0 {
		f, part = f.twin, f.twin.takeOver(part.p, part.epoch)
	}
	switch pause := part.p.pauseCopying(bytes, behind); {
	case pause > 0:
		f.rest(part, pause)
	case part.state == starting:
		f.begin(part)
	default:
		f.tell(part)
		f.awaitSync(part)
	}
	return f, part
}

// awaitSync holds the next fetch back until what a partition has got is synced.
func (f *fetcher) awaitSync(part *fetched) {
	if planted.Is(planted.FetchesUnsynced) {
		return
	}
	f.unsynced.Add(1)
	if already, err := part.p.waitSynced(part.next, f); already || err != nil {
		f.unsynced.Add(-1)
	}
}

// truncation is where a log is to end.
type truncation struct {
	part *fetched
	end  int64
}

// diverged has a partition truncated to what the leader has: to the end of the largest epoch that both
// know (KIP-101, KIP-279). If that lies before the log start they have nothing in common.
func (f *fetcher) diverged(part *fetched, data *kmsg.FetchResponseTopicPartition) {
	log := part.p.log
	epoch, end := data.DivergingEpoch.Epoch, data.DivergingEpoch.EndOffset
	if _, own := log.EndOffsetForEpoch(epoch, -1); own >= 0 {
		end = min(end, own)
	}
	if end < log.LogStartOffset() {
		f.beginAnew(part, data.LogStartOffset, noSharedOffsets)
		return
	}
	f.m.cfg.Logger.Info("truncating a partition to what its leader has", "topic", part.p.TopicPartition().Topic,
		"partition", part.index, "leader", f.leader, "epoch", part.epoch, "from", log.LogEndOffset(), "to", end)
	f.longer = append(f.longer, truncation{part, end})
}

// truncate cuts off what the leader does not have, of all partitions in one step. The next fetch asks
// again from there.
func (f *fetcher) truncate() {
	if len(f.longer) == 0 {
		return
	}
	to := make(map[*engine.Log]int64, len(f.longer))
	for _, t := range f.longer {
		to[t.part.p.log] = t.end
	}
	failed := f.m.cfg.Logs.Truncate(to)
	for _, t := range f.longer {
		if err := failed[t.part.p.log]; err != nil {
			f.failed(t.part, err)
			continue
		}
		t.part.p.truncated()
		f.locate(t.part)
	}
	f.longer = nil
}

// findStarts asks the leader where its logs begin that have lost what would come next here.
func (f *fetcher) findStarts() {
	if len(f.behind) == 0 {
		return
	}
	node, ok := f.m.cfg.Nodes(f.leader)
	parts := f.behind
	f.behind = nil
	again := func() {
		for _, part := range parts {
			if part.state == resting {
				f.rest(part, askAgain)
			}
		}
	}
	if !ok {
		again()
		return
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.ReplicaID = 7, f.m.cfg.NodeID
	byTopic := map[string]*fetched{}
	for _, part := range parts {
		t, p := kmsg.NewListOffsetsRequestTopic(), kmsg.NewListOffsetsRequestTopicPartition()
		t.Topic = part.p.TopicPartition().Topic
		p.Partition, p.CurrentLeaderEpoch, p.Timestamp = part.index, part.epoch, EarliestTimestamp
		t.Partitions = append(t.Partitions, p)
		req.Topics = append(req.Topics, t)
		byTopic[part.p.TopicPartition().String()] = part
	}
	f.m.cfg.Peers.Send(node, "control", req, f.m.cfg.Replication.SocketTimeout, func(r kmsg.Response, err error) {
		f.exec.Post(func() {
			if resp, ok := r.(*kmsg.ListOffsetsResponse); ok && err == nil {
				for _, t := range resp.Topics {
					for _, p := range t.Partitions {
						part := byTopic[engine.TopicPartition{Topic: t.Topic, Partition: p.Partition}.String()]
						if part != nil && part.state == resting && p.ErrorCode == 0 && part.lacks(p.Offset) {
							f.beginAnew(part, p.Offset, noSharedOffsets)
						}
					}
				}
			}
			again()
			f.fetch()
		})
	})
}

// lacks reports whether a leader whose log begins at start has deleted what would come next here. If it has not, the
// next fetch says more.
func (part *fetched) lacks(start int64) bool {
	log := part.p.log
	end := log.LogEndOffset()
	return start > end || log.LogStartOffset() == end
}

const noSharedOffsets = "the replica shares no offsets with its leader"

// beginAnew has a partition drop its records and go on where the leader's log begins.
func (f *fetcher) beginAnew(part *fetched, start int64, reason string) {
	log := part.p.log
	f.m.cfg.Logger.Info("truncating a replica fully", "reason", reason, "topic", part.p.TopicPartition().Topic,
		"partition", part.index, "leader", f.leader, "epoch", part.epoch, "from", log.LogEndOffset(), "to", start)
	if err := log.BeginAnew(start); err != nil {
		f.failed(part, err)
		return
	}
	part.p.truncated()
	part.state = fetching
	f.locate(part)
}
