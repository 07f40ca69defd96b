package replica

import (
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/replica/state"
)

// This file decides for which followers the drains wait, and reports them to the controller. Package state says what a drain is.

const (
	// optionalDrainLag is the lag of a follower from which an optional handover does not make producers wait.
	optionalDrainLag = time.Second
	// drainSilenceMax is how long a follower may send no fetch before only a shutdown makes producers wait for it.
	drainSilenceMax = 2 * time.Second
)

// drain begins or continues a drain, and reports whether it is complete; see state.Replication.Drain. Called with mu held.
func (p *Partition) drain(hopeless func(follower int32, lag time.Duration) bool) bool {
	result := p.state.Drain(p.m.awake.Now().UnixMilli(), p.eligible(p.m.cfg.Image()), hopeless)
	if result == state.Abandoned {
		p.drainEnded()
	}
	return result == state.Drained
}

// drainEnded completes the writes that have only waited for a drain, once the caller has released mu.
func (p *Partition) drainEnded() {
	if p.state.HasFollowers() && p.synced.Len() > 0 {
		p.m.cfg.Clock.AfterFunc(0, p.Durable)
	}
}

// Drain begins or continues the drains for handovers, and returns the ids of the complete ones. It never blocks.
func (m *Manager) Drain(handovers []metadata.Handover) (drained []int64) {
	m.eachLeader(handovers, func(p *Partition, h metadata.Handover) {
		hopeless := func(follower int32, lag time.Duration) bool {
			notWorthTheWait := h.Optional && lag > optionalDrainLag
			return notWorthTheWait || m.lease.Contacts().SinceFetch(follower) > drainSilenceMax
		}
		if p.drain(hopeless) {
			drained = append(drained, h.ID)
		}
	})
	return drained
}

// EndDrains ends the drains for handovers that the controller has given up. It never blocks.
func (m *Manager) EndDrains(handovers []metadata.Handover) {
	m.eachLeader(handovers, func(p *Partition, _ metadata.Handover) {
		p.state.EndDrain()
		p.drainEnded()
	})
}

// eachLeader calls do, with the partition's mu held, for each handover of a leader epoch in which this broker leads.
func (m *Manager) eachLeader(handovers []metadata.Handover, do func(*Partition, metadata.Handover)) {
	for _, h := range handovers {
		if p := m.partitionByID(h.PartitionID); p != nil {
			p.mu.Lock()
			if p.state.LeadsIn(h.LeaderEpoch) {
				do(p, h)
			}
			p.mu.Unlock()
		}
	}
}

// DrainAll gives up the lease for good and drains all partitions, before a shutdown. done is called once, when
// each is drained or waits only for brokers that are down, or the timeout has passed.
func (m *Manager) DrainAll(timeout time.Duration, done func()) {
	m.lease.Surrender()
	began := m.cfg.Clock.Now()
	var check func()
	check = func() {
		waiting, awaited := 0, false
		for p := range m.hosted {
			p.mu.Lock()
			drained := p.failed != nil || p.drain(func(int32, time.Duration) bool { return false })
			if !drained && p.state.DrainAwaits(m.lease.IsDown) {
				awaited = true
			}
			p.mu.Unlock()
			if !drained {
				waiting++
				p.reviewISR()
			}
		}
		if waited := m.cfg.Clock.Now().Sub(began); awaited && waited < timeout && !m.closed.Load() {
			m.cfg.Clock.AfterFunc(min(time.Millisecond+waited/2, retryBackoff), check)
			return
		}
		if waiting > 0 {
			m.cfg.Logger.Warn("shutting down before the followers have all records with acks=1: another leader would lack them",
				"partitions", waiting)
		}
		done()
	}
	check()
}

// Undrained lists the partitions in which a member of the ELR lacks records when their drain is over. It never blocks.
func (m *Manager) Undrained() (list []metadata.PartitionID) {
	for p := range m.hosted {
		p.mu.Lock()
		lacking := p.state.ELRIsUndrained(m.lease.Surrendered())
		p.mu.Unlock()
		if lacking {
			list = append(list, p.ID())
		}
	}
	return list
}
