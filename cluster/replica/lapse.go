package replica

import (
	"kserver/cluster/replica/lease"
	"kserver/cluster/replica/purgatory"
	"kserver/protocol"
)

// This file has what the leaders do while their broker's lease has lapsed, and when it returns.

// Lease returns this broker's lease.
func (m *Manager) Lease() *lease.Lease { return m.lease }

// acknowledgeAll completes the writes that have only waited for the lease.
func (m *Manager) acknowledgeAll() {
	for p := range m.hosted {
		p.mu.Lock()
		p.advanceAndUnlock()
	}
}

// sendClientsAway ends the waits for the partitions that another broker may lead by now.
func (m *Manager) sendClientsAway(absent *lease.Absence) {
	partitions := 0
	for p := range m.hosted {
		if !p.deserted() {
			continue
		}
		partitions++
		p.consumers.Signal()
		if protocol.IsInternalTopic(p.TopicPartition().Topic) {
			continue // a coordinator would take the error for the end of its leader epoch; its own timeout redirects its clients
		}
		var synced, acked *purgatory.Waiters
		if p.mu.Lock(); p.state.Leads() {
			synced, acked = p.synced.TakeAll(), p.acked.TakeAll()
		}
		p.mu.Unlock()
		synced.Done(ErrMayBeReplaced)
		acked.Done(ErrMayBeReplaced)
	}
	if partitions > 0 {
		m.cfg.Logger.Warn("this broker has no lease from the controller, and other brokers may lead in its place: "+
			"telling clients to look for other leaders", "partitions", partitions, "brokers", absent.MayLead)
	}
}

// deserted reports whether this leader has no lease, and a successor may lead in its place.
func (p *Partition) deserted() bool {
	absent := p.m.lease.Absence()
	if absent == nil {
		return false
	}
	return p.hasSuccessorIn(absent.MayLead) || (absent.Unapplied > 0 && p.deposed())
}

// deposed reports whether metadata that this leader has not applied takes the partition from it.
func (p *Partition) deposed() bool {
	_, latest := p.m.cfg.Latest().Partition(p.ID())
	return p.leadership.Load().IsLeader && (latest == nil || latest.Leader != p.m.cfg.NodeID)
}

// CheckAcknowledges returns an error if this leader has no lease and a successor is gone. A write would
// time out, and each retry would append its records again.
//
// It also does below a default min.insync.replicas of 2. Consumers would not get the records, and if this leader crashed, the
// controller would elect a replica without them. Only an operator who sets the key gets that, as in Kafka.
func (p *Partition) CheckAcknowledges() error {
	l := p.leadership.Load()
	belowDefault := l.DefaultMinISR && l.IsLeader && l.ISR < protocol.DefaultMinISR(l.Replicas) && !l.enoughReplicas()
	switch absent := p.m.lease.Absence(); {
	case belowDefault && !p.mayBeReplaced(l):
		return p.notEnoughReplicas(l)
	case absent == nil || !p.hasSuccessorIn(absent.Gone):
		return nil
	case p.mayBeReplaced(l):
		return ErrMayBeReplaced
	}
	return errSuccessorDown
}

func (p *Partition) hasSuccessorIn(brokers []int32) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state.HasSuccessorIn(brokers)
}

// MayBeOutdated reports whether this broker's metadata may name it as a leader although it was replaced.
func (m *Manager) MayBeOutdated() bool {
	absent := m.lease.Absence()
	inDoubt := absent != nil && (len(absent.MayLead) > 0 || absent.Unapplied > 0)
	return inDoubt || m.cfg.Logs.Stalled()
}

// mayBeReplaced reports whether a client should look for another leader. A broker with a stalled disk
// has asked to be replaced, and may be unable to store the metadata that would tell it the outcome.
func (p *Partition) mayBeReplaced(l *Leadership) bool {
	askedToBeReplaced := l.ISR > 1 && p.log.Stalled()
	return askedToBeReplaced || p.deserted()
}
