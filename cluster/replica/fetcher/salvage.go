package fetcher

import (
	"kserver/engine"
	"kserver/protocol/recordbatch"
)

// salvageBytes is how much is taken from the old copy when the leader cannot read an offset.
const salvageBytes = 1 << 20

// salvage handles a leader that cannot read the offset that a partition needs next. During a repair, it
// takes those records from the old copy, and reports whether it did. The next fetch checks their leader
// epoch against the leader's log, as it does for every follower.
//
// Compacted logs are not combined: one may still have a record whose tombstone the other has removed.
func (f *fetcher) salvage(part *partition) bool {
	log := part.log
	var batches []byte
	var err error
	if !log.Config().Compact && part.salvagedTo <= part.next { // otherwise the leader has rejected them
		batches, err = engine.ReadOldCopy(log, part.next, salvageBytes)
	}
	if len(batches) == 0 || err != nil || recordbatch.Batch(batches).PartitionLeaderEpoch() < part.lastEpoch {
		part.replica.LeaderIsDamaged(part.epoch)
		return false
	}
	info, err := log.AppendAsFollower(batches, part.epoch)
	if err != nil {
		f.failed(part, err)
		return true
	}
	f.cfg.Logger.Warn("the leader is damaged too: taking records from the old files of the replica", "topic", part.log.TopicPartition().Topic,
		"partition", part.id.Index, "leader", f.leader, "from", info.FirstOffset, "to", info.LastOffset)
	part.salvagedTo = info.LastOffset + 1
	f.begin(part)
	return true
}
