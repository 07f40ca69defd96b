package replica

// mayContinue reports whether this follower may append a response with the given leader epoch and high
// watermark. If not, it must copy the partition again from the start. It may block on the disk.
//
// Compaction keeps expired tombstones and markers only for replicas that are out of sync at that time.
// A replica that starts empty later could get a record from one leader and miss its tombstone, which
// the next leader has already removed. So the first copy of a compacted partition must reach the high
// watermark within one leader epoch, and the log is marked until then. A log that ends below the high
// watermark is not in sync, so it is safe to discard.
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
