package replica

import (
	"kserver/engine"
	"kserver/protocol/recordbatch"
)

// mayContinue reports whether this follower may append a response with the given leader epoch, high
// watermark and batches. If not, it must copy the partition again from the start. It may block on the disk.
//
// Compaction keeps expired tombstones and markers only for replicas that are out of sync at that time.
// A replica that starts empty later could get a record from one leader and miss its tombstone, which
// the next leader has already removed. So the first copy of a compacted partition must reach the high
// watermark within one leader epoch, and the log is marked until then. A log that ends below the high
// watermark is not in sync, so it is safe to discard.
//
// A replica that lost records in a crash may have been in sync when the leader removed a tombstone
// among them. The mark of such a replica has no epoch, and the replica continues only while the leader
// still has every record that the replica lacks.
func (p *Partition) mayContinue(epoch int32, highWatermark int64, batches []byte) (bool, error) {
	log, w := p.log, p.log.AsFollower(epoch)
	if !log.Config().Compact {
		return true, nil
	}
	began, marked := log.FirstCopy()
	switch end := log.LogEndOffset(); {
	case end >= highWatermark:
		return true, w.EndFirstCopy()
	case end == log.LogStartOffset():
		return true, w.BeginFirstCopy()
	case marked && began == engine.UnknownCopyEpoch:
		return !hasGap(batches, end), nil
	case marked && log.LatestEpoch() > began: // this replica has been the leader since it was marked
		return true, w.EndFirstCopy()
	}
	return !marked || began == epoch, nil
}

// endFirstCopy removes the mark as soon as the copy has reached the high watermark, and so before the replica
// can join the ISR. A leader with the mark would wait for the store, and a reassignment may elect it at once.
func (p *Partition) endFirstCopy(epoch int32, highWatermark int64) error {
	if p.m.cfg.Restore == nil || p.log.LogEndOffset() < highWatermark {
		return nil
	}
	if began, marked := p.log.FirstCopy(); !marked || began != epoch {
		return nil
	}
	return p.log.AsFollower(epoch).EndFirstCopy()
}

// hasGap reports whether compaction has removed a record between the offset from and the end of batches.
func hasGap(batches []byte, from int64) bool {
	for {
		b, rest, err := recordbatch.Next(batches)
		if err != nil { // the end, or a batch that will not be appended
			return false
		}
		if b.BaseOffset() > from || b.Count() <= b.LastOffsetDelta() {
			return true
		}
		batches, from = rest, b.NextOffset()
	}
}

// mayBeShort reports whether a log may have lost records before this startup. Call it before the log
// is reopened.
func (m *Manager) mayBeShort(tp engine.TopicPartition) bool {
	logs := m.cfg.Logs
	return logs.MayHaveLostRecords(tp) || logs.PreviousBrokerEpoch() < 0 && logs.TrackedBrokerEpoch() < 0
}

// markShort marks a compacted log that may have lost records, for mayContinue. The mark is on disk,
// because the evidence of the loss is discarded once it has been reported to the controller.
func (m *Manager) markShort(log *engine.Log, tp engine.TopicPartition) {
	if log.LogEndOffset() == log.LogStartOffset() {
		return
	}
	if m.cfg.Restore != nil && partlyCopied(log) { // it has not been in sync, and must not lead without a look at the bucket
		return
	}
	if err := log.Unreplicated().BeginFirstCopy(); err != nil {
		m.cfg.Logger.Warn("cannot mark a compacted log that may have lost records", "topic", tp.Topic, "partition", tp.Partition, "err", err)
	}
}
