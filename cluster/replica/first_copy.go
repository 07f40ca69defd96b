package replica

// mayContinue reports whether this follower may append what the leader of an epoch has sent with that high
// watermark. If not, it has to copy the partition again. It may wait for the disk.
//
// Compaction keeps tombstones and markers only for replicas that are out of sync when they expire. For a
// replica that began empty later, one leader may still have a record whose tombstone the next has removed.
// So the first copy of a compacted partition must reach the high watermark within one leader epoch, and the
// log carries a mark until then. A log that ends below the high watermark is not in sync, and may be dropped.
func (p *Partition) mayContinue(epoch int32, highWatermark int64) (bool, error) {
	log := p.log
	if !log.Config().Compact {
		return true, nil
	}
	if p.leadership.Load().LeaderEpoch != epoch { // a late response must not change the mark
		return false, errNotLeader
	}
	began, marked := log.FirstCopy()
	switch end := log.LogEndOffset(); {
	case end >= highWatermark:
		return true, log.EndFirstCopy()
	case end == log.LogStartOffset():
		return true, log.BeginFirstCopy(epoch)
	case marked && began >= 0 && log.LatestEpoch() > began: // this replica has led since
		return true, log.EndFirstCopy()
	}
	return !marked || began == epoch, nil
}
