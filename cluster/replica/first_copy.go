package replica

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/replica/fetcher"
	"kserver/engine"
	"kserver/protocol"
)

func (p follower) CaughtUp(highWatermark int64) bool {
	if !p.activated.Load() || !p.log.Loaded() {
		return false
	}
	h := holdingsOf(p.log)
	return h.State == engine.Complete && h.end >= p.copyEnd(highWatermark) && p.log.LatestEpoch() >= p.assignedIn.Load()
}

// Admit decides whether a response may continue a compacted log, and marks an unfinished copy.
func (p follower) Admit(epoch int32, data *kmsg.FetchResponseTopicPartition) (_ fetcher.Verdict, err error) {
	if !p.log.Config().Compact {
		if h := holdingsOf(p.log); (h.Replaced || h.State == engine.MaybeShort) && h.end >= p.copyEnd(data.HighWatermark) {
			err = p.log.AsFollower(epoch).EndFirstCopy() // the mark of markReplaced
		}
		return fetcher.Append, err
	}
	w, highWatermark, batches := p.log.AsFollower(epoch), p.copyEnd(data.HighWatermark), data.RecordBatches
	predates := p.log.LatestEpoch() < p.assignedIn.Load() && !p.gapsAreTheSources(epoch, highWatermark, batches)
	switch holdingsOf(p.log).asFollower(epoch, highWatermark, predates, p.mayBeOldCopy(protocol.ReplicatedTo(data)), batches) {
	case startAgain:
		// What may be an old copy is saved if the leader has the only other one, which may be damaged without knowing.
		lastSpare := p.leadership.Load().ISR == 1 && p.log.Completeness().State != engine.Copying
		if lastSpare && p.mayBeOldCopy(protocol.ReplicatedTo(data)) {
			return fetcher.SaveAndStartAgain, nil
		}
		return fetcher.StartAgain, nil
	case beginCopy:
		err = w.BeginFirstCopy()
	case beginDoubt:
		err = w.MarkMaybeShort()
	case endCopy:
		err = w.EndFirstCopy()
	}
	if err != nil {
		return fetcher.StartAgain, err
	}
	assertHoldings(1, p.log, w, func(h holdings) bool { return h.State != engine.Copying || h.Epoch == epoch })
	assertHoldings(2, p.log, w, func(h holdings) bool { return h.State != engine.NeverWritten || h.end >= highWatermark })
	return fetcher.Append, nil
}

// mayBeOldCopy reports whether this follower may lack records that all replicas once had. Those end at replicatedTo.
// If the leader does not know that offset, every crash counts, until the replica has served or taken a response.
func (p follower) mayBeOldCopy(replicatedTo int64) bool {
	l := p.leadership.Load()
	switch {
	case l.LeaderDamaged: // this log must stay: it may have the only good copy of some records
		return false
	case replicatedTo != 0:
		return p.log.LogEndOffset() < replicatedTo
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return l.Crashed && !p.served
}

// copyEnd returns the offset at which a first copy is complete. The followers of a restored partition are in the ISR from the
// start, so its high watermark does not get ahead of them.
func (p follower) copyEnd(highWatermark int64) int64 {
	return max(highWatermark, p.leadership.Load().RestoreTo)
}

// Appended removes the mark as soon as the copy has reached the high watermark, and so before the replica
// can join the ISR. A leader with the mark would wait for the store, and a reassignment may elect it at once.
func (p follower) Appended(epoch int32, highWatermark int64) error {
	if p.m.cfg.Restore == nil {
		return nil
	}
	if h := holdingsOf(p.log); h.State != engine.Copying || h.Epoch != epoch || h.end < p.copyEnd(highWatermark) {
		return nil
	}
	return p.log.AsFollower(epoch).EndFirstCopy()
}

// mayBeShort reports whether a log may have lost records before this startup. Call it before the log
// is reopened.
func (m *Manager) mayBeShort(tp engine.TopicPartition) bool {
	logs := m.cfg.Logs
	noEvidence := logs.PreviousBrokerEpoch() < 0 && logs.TrackedBrokerEpoch() < 0 // of how the last run has ended
	return logs.MayHaveLostRecords(tp) || noEvidence
}

// markShort marks a compacted log that may have lost records, for Admit. The mark is on disk,
// because the evidence of the loss is discarded once it has been reported to the controller.
func (m *Manager) markShort(log *engine.Log, tp engine.TopicPartition) {
	h := holdingsOf(log)
	if h.empty() {
		return
	}
	if m.cfg.Restore != nil && h.Partial() { // it has not been in sync, and must not lead without a look at the bucket
		return
	}
	if err := log.Unreplicated().MarkMaybeShort(); err != nil {
		m.cfg.Logger.Warn("cannot mark a compacted log that may have lost records", "topic", tp.Topic, "partition", tp.Partition, "err", err)
		return
	}
	assertHoldings(3, log, log.Unreplicated(), func(h holdings) bool { return h.State == engine.MaybeShort })
}

// markReplaced marks a new log of a partition that is older than it, so that it is not taken for unused, even after a restart. The
// mark ends when the replica has heard from a leader or from the bucket. A replica that is no candidate needs none, because it leads
// only after that, or after an unclean election. But two topics also use it for Restoration.Lost.
func (m *Manager) markReplaced(log *engine.Log, state *metadata.Partition) {
	tp := log.TopicPartition()
	lossMatters := tp.Topic == protocol.ConsumerOffsetsTopic || tp.Topic == protocol.SchemasTopic
	mayLead := state.MayBeComplete(m.cfg.NodeID) || len(state.Replicas) == 1
	if m.cfg.Restore == nil || !(mayLead || lossMatters) || log.Completeness().State != engine.NeverWritten {
		return
	}
	if err := log.Unreplicated().MarkMaybeShort(); err != nil {
		m.cfg.Logger.Warn("cannot mark a log that replaces a missing one", "topic", tp.Topic, "partition", tp.Partition, "err", err)
	}
}
