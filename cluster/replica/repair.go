package replica

import (
	"fmt"
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/engine"
)

// Self-repair. The broker reports its damaged replicas in every heartbeat (DamageReports), and the
// controller decides when one may be fetched again (cluster/control/controller/damage.go). All steps
// follow from the metadata, in Apply:
//
//   - The controller has allowed the repair: the old files are set aside, and an empty log follows the leader.
//   - The new copy is in the ISR: the old files are deleted.
//   - The controller has cancelled the repair, or an unclean election or a recovery of the quorum has
//     put the unfinished copy into the ISR: the old files are put back, if they have more.
//
// A replica changes its log only between two leader epochs. So no leader can add one log to the ISR
// because of what the other log had fetched. On a hung disk, it keeps its log until a later epoch, unless it may
// lead and needs the old files for that.

const (
	// A replica that is damaged again and again waits before its third repair, ten times as long before
	// the next, and so on. Its disk is failing, and the files show how.
	firstRepairBackoff = time.Minute
	maxRepairBackoff   = 24 * time.Hour
	// doubtAfterSends is how often a follower is sent the same offset before the leader verifies the bytes.
	doubtAfterSends = 4
)

// advanceRepair takes the step of a repair that the partition's new state calls for. It returns p, or
// the Partition that replaces it. The caller then assigns that state.
func (m *Manager) advanceRepair(p *Partition, t *metadata.Topic, s *Settings) *Partition {
	tp := p.TopicPartition()
	d, ok := m.cfg.Logs.DamageOf(tp)
	if !ok {
		return p
	}
	defer func() {
		if now, _ := m.cfg.Logs.DamageOf(tp); d.Old != nil && now.Old != d.Old { // files may have been kept
			m.ReviewStrays()
		}
	}()
	to, self := t.Partitions[tp.Partition], m.cfg.NodeID
	var note metadata.DamageNote
	if s.Image != nil {
		note, _ = s.Image.Damage(metadata.ReplicaID{PartitionID: metadata.PartitionID{TopicID: t.ID, Index: tp.Partition}, Broker: self})
	}
	epoch := p.leadership.Load().LeaderEpoch
	candidate := slices.Contains(to.ISR, self) || slices.Contains(to.ELR, self)
	allowed := note.Repairing && epoch < note.Epoch && note.Epoch <= to.LeaderEpoch && (d.Old == nil || d.Old.RepairEpoch < note.Epoch)
	if allowed && !candidate && d.Found() && m.repairEnabled.Load() && m.whyHold(p.log, &d, m.bytesToCopy()) == "" && p.log.Responds() {
		return m.beginRepair(p, t.ID, &d, note.Epoch)
	}
	if d.Old == nil {
		return p
	}
	leads, undo := to.Leader == self, d.Old.HasCommitted(p.log)
	newEpoch := epoch < to.LeaderEpoch
	needsOld := newEpoch && candidate && d.Old.LeadsInsteadOf(p.log)
	cancelled := newEpoch && undo && !note.Repairing
	if needsOld || (cancelled && p.log.Responds()) {
		if p = m.undoRepair(p, candidate); !m.isCopying(tp) {
			return p
		}
	}
	if candidate {
		// A leader that was never seen in sync may come from an unclean election.
		doubt := leads && (d.Old.Unusable || p.log.LogEndOffset() < d.Old.RecoveryPoint)
		p.log.RunOrDefer(func() { m.finishRepair(p, d.Found() || undo || doubt) })
	}
	return p
}

func (m *Manager) isCopying(tp engine.TopicPartition) bool {
	d, _ := m.cfg.Logs.DamageOf(tp)
	return d.Old != nil
}

func (m *Manager) beginRepair(p *Partition, topicID metadata.UUID, d *engine.Damage, epoch int32) *Partition {
	next, err := m.replace(p, func() (*engine.Log, error) { return m.cfg.Logs.BeginRepair(p.log, topicID, epoch) })
	if err != nil {
		m.cfg.Logger.Error("cannot begin the repair of a replica", "topic", d.Topic, "partition", d.Partition, "err", err)
		return next
	}
	assertHoldings(5, next.log, next.log.Unreplicated(), func(h holdings) bool { return h.State == engine.NeverWritten })
	m.cfg.Logger.Warn("repairing a replica: fetching it again from its leader", "topic", d.Topic, "partition", d.Partition, "damage", d.Reason)
	return next
}

func (m *Manager) undoRepair(p *Partition, elected bool) *Partition {
	tp := p.TopicPartition()
	// The leader that supplied the new copy is gone, so that copy may be the only one of the damaged records.
	next, err := m.replace(p, func() (*engine.Log, error) { return m.cfg.Logs.UndoRepair(p.log, elected) })
	if err != nil {
		m.cfg.Logger.Error("cannot undo the repair of a replica", "topic", tp.Topic, "partition", tp.Partition, "err", err)
		return next
	}
	m.cfg.Logger.Warn("repair of a replica undone: using the damaged files again, because they have more records",
		"topic", tp.Topic, "partition", tp.Partition, "elected", elected)
	return next
}

func (m *Manager) finishRepair(p *Partition, keepOld bool) {
	tp := p.TopicPartition()
	if p.log.Err() != nil || !m.isCopying(tp) { // the next startup decides, or a deferred call was earlier
		return
	}
	defer m.ReviewStrays() // files may be kept
	if err := m.cfg.Logs.FinishRepair(p.log, keepOld); err != nil {
		m.cfg.Logger.Error("cannot finish the repair of a replica", "topic", tp.Topic, "partition", tp.Partition, "err", err)
		return
	}
	if !keepOld {
		m.repaired.Add(1)
		m.cfg.Logger.Info("replica repaired: it is in sync, and its damaged files are deleted", "topic", tp.Topic, "partition", tp.Partition)
	}
}

// replace takes p out of service, and returns a Partition without a role for the log that swap returns.
// Requests that hold p fail with NOT_LEADER_OR_FOLLOWER, so clients retry.
func (m *Manager) replace(p *Partition, swap func() (*engine.Log, error)) (*Partition, error) {
	m.stopServing(p, errNotLeader)
	log, err := swap()
	next := m.newPartition(log)
	next.origin = notFound
	next.assignedIn.Store(p.assignedIn.Load())
	next.traffic.bytesIn.Store(p.traffic.bytesIn.Load())
	next.traffic.messagesIn.Store(p.traffic.messagesIn.Load())
	next.traffic.bytesOut.Store(p.traffic.bytesOut.Load())
	next.traffic.bytesOutInRack.Store(p.traffic.bytesOutInRack.Load())
	return next, err
}

// whyHold returns the reason why this broker cannot begin the repair of a log now, or "". toCopy is the
// result of bytesToCopy.
func (m *Manager) whyHold(log *engine.Log, d *engine.Damage, toCopy map[string]int64) string {
	if at := d.LastRepair.Add(repairBackoff(d.Repairs)); d.Repairs > 1 && m.cfg.Clock.Now().Before(at) {
		return fmt.Sprintf("%d repairs have not lasted: check the disk. The next one begins at %s", d.Repairs, at.UTC().Format(time.RFC3339))
	}
	if log.Hangs() {
		return "the disk of the log directory hangs"
	}
	if need := log.Size(); need > log.SpareBytes()-toCopy[log.Dir()] {
		return fmt.Sprintf("the log directory has no room for a second copy of %d MiB", (need+1<<20-1)>>20)
	}
	return ""
}

// repairBackoff returns the wait after the given number of repairs, from two on.
func repairBackoff(repairs int) time.Duration {
	wait := firstRepairBackoff
	for ; repairs > 2 && wait < maxRepairBackoff; repairs-- {
		wait *= 10
	}
	return min(wait, maxRepairBackoff)
}

// bytesToCopy estimates, by log directory, how much the repairs in progress will still write.
func (m *Manager) bytesToCopy() map[string]int64 {
	bytes := map[string]int64{}
	for _, d := range m.cfg.Logs.Damaged() {
		if log, ok := m.cfg.Logs.Log(d.TopicPartition); ok && d.Old != nil {
			bytes[log.Dir()] += max(0, d.Old.Bytes-log.Size())
		}
	}
	return bytes
}

// DamageReports describes the replicas that are damaged or being fetched again. The latter come first,
// because the controller cancels a repair that a heartbeat has no room for.
func (m *Manager) DamageReports() []metadata.DamageReport {
	var copying, waiting []metadata.DamageReport
	toCopy := m.bytesToCopy()
	for _, d := range m.cfg.Logs.Damaged() {
		p, err := m.Partition(d.Topic, d.Partition)
		if err != nil {
			continue
		}
		if r, ok := p.damageReport(toCopy); ok && r.Copying {
			copying = append(copying, r)
		} else if ok {
			waiting = append(waiting, r)
		}
	}
	return append(copying, waiting...)
}

func (p *Partition) damageReport(toCopy map[string]int64) (r metadata.DamageReport, ok bool) {
	p.mu.Lock() // before the damage is read, which then shows what Apply has done up to this epoch
	epoch, stuck, withheld := p.leadership.Load().LeaderEpoch, p.state.StuckAtDamage(), p.state.Withheld()
	p.mu.Unlock()
	d, ok := p.m.cfg.Logs.DamageOf(p.TopicPartition())
	if !ok {
		return r, false
	}
	r = metadata.DamageReport{
		TopicID: p.TopicID(), Index: d.Partition, LeaderEpoch: epoch, Damaged: d.Found(), Offset: d.Offset, Unusable: d.Unusable,
		Compacted: p.log.Config().Compact, Disabled: !p.m.repairEnabled.Load(), Withheld: withheld,
	}
	if d.Found() {
		r.Hold = p.m.whyHold(p.log, &d, toCopy)
	}
	if d.Old != nil {
		r.Copying, r.Stuck, r.CopiedBytes = true, stuck && d.Old.HasCommitted(p.log), p.log.Size()
		r.TotalBytes = max(r.CopiedBytes, d.Old.Bytes)
	}
	return r, true
}

// RepairStats counts this broker's damaged replicas.
type RepairStats struct {
	Damaged   int   // replicas with known damage
	Repairing int   // replicas that are being fetched again
	Repaired  int64 // repairs completed since startup
}

// RepairStats returns the current counts.
func (m *Manager) RepairStats() RepairStats {
	s := RepairStats{Repaired: m.repaired.Load()}
	for _, d := range m.cfg.Logs.Damaged() {
		if _, err := m.Partition(d.Topic, d.Partition); err != nil {
			continue // the metadata log
		}
		if d.Found() {
			s.Damaged++
		} else {
			s.Repairing++
		}
	}
	return s
}

// sentTo counts a read for a follower. The leader does not check what it sends there, but the follower does, and
// asks for a bad batch again. So the leader verifies an offset that a follower does not get past.
func (p *Partition) sentTo(req *FetchRequest, bytes int) {
	p.mu.Lock()
	sends := p.state.Sent(req.Replica)
	p.mu.Unlock()
	if sends >= doubtAfterSends && sends&(sends-1) == 0 { // less and less often: the follower's disk may be full
		p.log.Verify(req.Offset, bytes)
	}
}

// refusedTo records that a follower cannot get the records that it needs next, because they are damaged.
func (p *Partition) refusedTo(req *FetchRequest) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.Refused(req.Replica, req.Offset)
}
