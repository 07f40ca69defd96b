package replica

import (
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/internal/planted"
)

// Before a voluntary handover the leader drains the partition: it acts as if it had no lease, and waits until the
// possible successors have what it has acknowledged by itself. Writes continue meanwhile.

const (
	// optionalDrainLag is the lag of a follower from which an optional handover does not make producers wait.
	optionalDrainLag = time.Second
	// drainSilenceMax is how long a follower may send no fetch before only a shutdown makes producers wait for it.
	drainSilenceMax = 2 * time.Second
	// drainLagMax is how long a follower may delay a drain that another has completed. It then leaves the ISR.
	drainLagMax = 5 * time.Second
)

// drain is the state of a leader that is about to hand over.
type drain struct {
	end      int64 // the offset that the successors must reach
	since    int64 // in ms
	complete bool  // the controller may have been told, so only the controller can end the drain
}

// noteUnreplicated records an append whose producer does not wait for the followers.
func (p *Partition) noteUnreplicated(info engine.AppendInfo) {
	if seen := &p.m.lease.acksOne; !seen.Load() {
		seen.Store(true)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if o := p.state.asLeader; o != nil && info.LeaderEpoch >= p.state.since {
		o.unreplicated = max(o.unreplicated, info.LastOffset+1)
	}
}

// lacks reports whether a drain waits for a follower.
func (r *replication) lacks(f *follower) bool {
	return r.asLeader.drain != nil && max(f.end, r.highWatermark) < r.asLeader.drain.end && !planted.Is(planted.DrainNotAwaited)
}

// delaysDrain reports whether a follower should leave the ISR, so that a complete replica can take over. now is in ms.
func (r *replication) delaysDrain(f *follower, now int64) bool {
	complete := func(other follower) bool { return other.inSync && !r.lacks(&other) }
	return r.lacks(f) && now-r.asLeader.drain.since > drainLagMax.Milliseconds() && slices.ContainsFunc(r.asLeader.followers, complete)
}

// drain begins or continues a drain, and reports whether it is complete. It ends the drain instead if it would make
// producers wait for a follower that is hopeless at the time now, in ms. Called with mu held.
func (p *Partition) drain(hopeless func(f *follower, now int64) bool) bool {
	r, now := &p.state, p.m.awake.Now().UnixMilli()
	if r.asLeader == nil {
		return true
	}
	if r.asLeader.drain == nil {
		r.asLeader.drain = &drain{end: r.asLeader.unreplicated, since: now}
	}
	d, complete, eligible := r.asLeader.drain, true, p.eligible(p.m.cfg.Image())
	for f := range r.successors() {
		if !r.lacks(f) || !f.inSync && !eligible(f.id, -1) {
			continue
		}
		if complete = false; !d.complete && hopeless(f, now) {
			p.endDrain()
			break
		}
	}
	d.complete = d.complete || complete
	return complete
}

// endDrain lets the lease apply again. Called with mu held.
func (p *Partition) endDrain() {
	if p.state.asLeader == nil {
		return
	}
	if p.state.asLeader.drain = nil; p.synced.Len() > 0 {
		p.m.cfg.Clock.AfterFunc(0, p.Durable)
	}
}

// Drain begins or continues the drains for handovers, and returns the ids of the complete ones. It never blocks.
func (m *Manager) Drain(handovers []metadata.Handover) (drained []int64) {
	m.eachLeader(handovers, func(p *Partition, h metadata.Handover) {
		hopeless := func(f *follower, now int64) bool {
			return h.Optional && now-f.caughtUp > optionalDrainLag.Milliseconds() || m.sinceFetch(f.id) > drainSilenceMax
		}
		if p.drain(hopeless) {
			drained = append(drained, h.ID)
		}
	})
	return drained
}

// EndDrains ends the drains for handovers that the controller has given up. It never blocks.
func (m *Manager) EndDrains(handovers []metadata.Handover) {
	m.eachLeader(handovers, func(p *Partition, _ metadata.Handover) { p.endDrain() })
}

// eachLeader calls do, with the partition's mu held, for each handover of a leader epoch in which this broker leads.
func (m *Manager) eachLeader(handovers []metadata.Handover, do func(*Partition, metadata.Handover)) {
	for _, h := range handovers {
		if p := m.partitionByID(h.PartitionID); p != nil {
			p.mu.Lock()
			if p.state.leading && p.state.partition.LeaderEpoch == h.LeaderEpoch {
				do(p, h)
			}
			p.mu.Unlock()
		}
	}
}

// DrainAll gives up the lease for good and drains all partitions, before a shutdown. done is called once, when
// each is drained or waits only for brokers that are down, or the timeout has passed.
func (m *Manager) DrainAll(timeout time.Duration, done func()) {
	m.lease.surrendered.Store(true)
	began := m.cfg.Clock.Now()
	var check func()
	check = func() {
		waiting, awaited := 0, false
		for p := range m.hosted {
			p.mu.Lock()
			drained := p.failed != nil || p.drain(func(*follower, int64) bool { return false })
			for f := range p.state.successors() {
				awaited = awaited || !drained && p.state.lacks(f) && !m.isDown(f.id)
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
		r := &p.state
		lacking := r.asLeader != nil && slices.ContainsFunc(r.asLeader.followers, func(f follower) bool {
			return slices.Contains(r.partition.ELR, f.id) && r.lacks(&f) && (r.asLeader.drain.complete || m.lease.surrendered.Load())
		})
		p.mu.Unlock()
		if lacking {
			list = append(list, metadata.PartitionID{TopicID: p.TopicID(), Index: p.TopicPartition().Partition})
		}
	}
	return list
}
