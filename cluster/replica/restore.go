package replica

import (
	"kserver/engine"
	"kserver/protocol/recordbatch"
)

// A leader whose log lacks records that the bucket has must not hand out their offsets again. That is
// so after a restore, and when a tiered partition has lost all its replicas. Such a leader refuses all
// requests until Config.Restore has filled its log. Its followers then copy it as usual.

// setRestore fills in what a leader's log must have to serve without a look at the bucket.
func (m *Manager) setRestore(l *Leadership, p *Partition, index int32, s *Settings) {
	if int(index) < len(s.RestoredEnds) {
		l.RestoreTo = s.RestoredEnds[index]
	}
	// A new partition has no uploads. The first leader epoch alone does not show that: a sole broker keeps it over a restart.
	l.MayRestore = l.RestoreTo > 0 || s.Log.Tiered && (l.LeaderEpoch > 0 || p.reopened) && m.cfg.Restore != nil
}

// Restoring reports whether this leader waits for records from the bucket. The partition must be activated.
func (p *Partition) Restoring() bool { return p.restoring(p.leadership.Load()) }

func (p *Partition) restoring(l *Leadership) bool {
	if !l.MayRestore {
		return false
	}
	switch p.restoredIn.Load() {
	case l.LeaderEpoch + 1:
		return false
	case -l.LeaderEpoch - 1:
		return true
	}
	// A log whose records have all expired still has their last leader epoch. One that has never had
	// a record has none, even if it has learned a log start offset as a follower.
	end := p.log.LogEndOffset()
	return end < l.RestoreTo || end == p.log.LogStartOffset() && p.log.LatestEpoch() < 0 || p.openBefore(l.RestoreTo)
}

// openBefore reports whether a transaction that began before offset is open. A log has such a transaction
// if the leader that restored it failed before its markers were written and replicated.
func (p *Partition) openBefore(offset int64) bool {
	if p.log.LastStableOffset() >= offset {
		return false
	}
	for _, open := range p.log.OpenTxns() {
		if open.CurrentTxnStartOffset < offset {
			return true
		}
	}
	return false
}

// Restoration fills the log of a leader that is Restoring. One goroutine at a time may use it. Its
// methods block on the disk, and fail once the leader epoch has ended.
type Restoration struct {
	*Partition
	epoch int32
}

// BeginRestore returns nil if the partition is not Restoring. It blocks on the disk.
func (p *Partition) BeginRestore() (*Restoration, error) {
	l := p.leadership.Load()
	if p.gone.Load() != 0 || !l.IsLeader {
		return nil, nil
	}
	if err := p.Activate(); err != nil || !p.restoring(l) {
		return nil, err
	}
	p.restoredIn.Store(-l.LeaderEpoch - 1)
	return &Restoration{p, l.LeaderEpoch}, nil
}

// RestartAt replaces the log with an empty one that continues at offset; see engine.Log.RestartAt.
func (r *Restoration) RestartAt(offset, logStart int64, epochs []engine.EpochEntry, producers []byte) error {
	r.m.restarting.Lock()
	defer r.m.restarting.Unlock()
	if l := r.leadership.Load(); !l.IsLeader || l.LeaderEpoch != r.epoch {
		return errNotLeader
	}
	if err := r.log.RestartAt(offset, logStart, epochs, producers); err != nil {
		return err
	}
	r.truncated()
	return nil
}

// AppendStored appends batches with the offsets and leader epochs that they have.
func (r *Restoration) AppendStored(batches []byte) error {
	return r.log.AppendRestored(batches, r.epoch)
}

// Finish aborts the open transactions, whose outcome no coordinator will write, and lets the partition serve.
func (r *Restoration) Finish() error {
	r.mu.Lock()
	if r.state.asLeader != nil && r.state.partition.LeaderEpoch == r.epoch {
		r.state.asLeader.epochStart = r.log.LogEndOffset()
	}
	r.mu.Unlock()
	for _, open := range r.log.OpenTxns() {
		marker, err := recordbatch.NewTxnMarker(r.m.cfg.Clock.Now().UnixMilli(), open.ProducerID, open.ProducerEpoch,
			recordbatch.TxnMarker{CoordinatorEpoch: max(open.CoordinatorEpoch, 0)})
		if err != nil {
			return err
		}
		if _, err := r.log.AppendAsLeader(marker, engine.AppendOptions{LeaderEpoch: r.epoch, Origin: engine.OriginCoordinator}); err != nil {
			return err
		}
	}
	r.restoredIn.Store(r.epoch + 1)
	r.Durable()
	r.signal()
	return nil
}
