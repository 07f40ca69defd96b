package replica

import (
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/replica/purgatory"
	"kserver/internal/planted"
	"kserver/protocol"
)

// A leader acknowledges acks=1 by itself only while it holds the controller's lease. Without the lease it may have been
// replaced, so it acknowledges only what every possible successor has. cluster/LEADERSHIP.md has the protocol.

const (
	// lapseReviewInterval is how often a broker without a lease checks whether its followers still fetch.
	lapseReviewInterval = 500 * time.Millisecond
	// lapseGraceReviews is how many reviews pass before it refuses clients. An election of the controller takes less time.
	lapseGraceReviews = 3
	// acksOneMemory is how long a write with acks=1 suggests that more will come.
	acksOneMemory = 10 * time.Minute
)

// lease is this broker's lease.
type lease struct {
	// end is nil until SetLease is called. A Manager without a controller needs no lease.
	end atomic.Pointer[time.Time]
	// unannounced is set while the controller does not know that this broker takes acks=1, and would not wait long for it.
	unannounced atomic.Bool
	// surrendered is set when the broker begins to shut down.
	surrendered atomic.Bool
	// absent is the last result of absentBrokers from the end of the grace period until the next lease, or else nil.
	absent atomic.Pointer[absence]
	// acksOne is set by a write that does not wait for its followers, and cleared by TakesAcksOne.
	acksOne atomic.Bool

	mu         sync.Mutex // also orders the changes of end and absent
	acksOneAt  time.Time
	stopReview func()
}

func (m *Manager) holdsLease() bool {
	end := m.lease.end.Load()
	valid := end == nil || m.cfg.Clock.Now().Before(*end) && !m.lease.unannounced.Load()
	return !m.lease.surrendered.Load() && (valid || planted.Is(planted.LeaseIgnored))
}

// TakesAcksOne reports whether this broker has recently taken writes with acks=0 or acks=1 to a replicated partition.
func (m *Manager) TakesAcksOne() bool {
	l, now := &m.lease, m.cfg.Clock.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.acksOne.Swap(false) {
		l.acksOneAt = now
	}
	return now.Sub(l.acksOneAt) < acksOneMemory
}

// SetAnnounced says whether the controller knows the result of TakesAcksOne to be true. It never blocks.
func (m *Manager) SetAnnounced(known bool) {
	if m.lease.unannounced.Swap(!known) && known {
		m.cfg.Clock.AfterFunc(0, m.acknowledgeAll)
	}
}

// SetLease sets the time until which the controller does not replace this broker. It never blocks.
func (m *Manager) SetLease(end time.Time) {
	l := &m.lease
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.end.Swap(&end)
	now := m.cfg.Clock.Now()
	lapsed := before != nil && !now.Before(*before)
	if lapsed && !now.Before(end) {
		l.end.Store(before) // its reviews continue
		return
	}
	if l.stopReview != nil {
		l.stopReview()
	}
	if l.absent.Swap(nil) != nil {
		m.cfg.Logger.Info("this broker has a lease from the controller")
	}
	l.stopReview = m.cfg.Clock.AfterFunc(max(0, end.Sub(now)), func() { m.reviewLapse(&end, 0) })
	if lapsed {
		m.cfg.Clock.AfterFunc(0, m.acknowledgeAll)
	}
}

// acknowledgeAll completes the writes that have only waited for the lease.
func (m *Manager) acknowledgeAll() {
	for p := range m.hosted {
		p.mu.Lock()
		due := p.advance()
		p.mu.Unlock()
		p.notify(due)
	}
}

// reviewLapse runs repeatedly from the end of a lease until the next begins. It counts its runs and not the time, so
// that a process that was paused does not blame its followers.
func (m *Manager) reviewLapse(end *time.Time, reviews int) {
	if m.closed.Load() {
		return
	}
	var absent absence
	if reviews > 0 {
		absent = m.absentBrokers()
	}
	if applied, latest := m.cfg.Image().Version, m.cfg.Latest().Version; latest > applied {
		absent.unapplied = latest
	}
	l := &m.lease
	l.mu.Lock()
	if l.end.Load() != end {
		l.mu.Unlock()
		return
	}
	l.stopReview = m.cfg.Clock.AfterFunc(lapseReviewInterval, func() { m.reviewLapse(end, reviews+1) })
	if reviews < lapseGraceReviews {
		l.mu.Unlock()
		return
	}
	before := l.absent.Swap(&absent)
	l.mu.Unlock()
	if before == nil {
		before = &absence{}
		if n := m.Counts().Leaders; n > 0 {
			m.cfg.Logger.Warn("this broker's lease has lapsed, because no controller renews it: writes with acks=1 wait for the "+
				"followers, and writes are refused where one is down", "partitions", n, "down", absent.gone)
		}
	}
	newSuspects := len(absent.mayLead) > 0 && !slices.Equal(before.mayLead, absent.mayLead)
	if newSuspects || absent.unapplied > before.unapplied {
		m.sendClientsAway(absent.mayLead)
	}
}

// LeaseLapsed reports whether this broker has had no lease for longer than an election of the controller takes.
func (m *Manager) LeaseLapsed() bool { return m.lease.absent.Load() != nil }

// isDown reports whether the lease has lapsed, and a broker is down. One that is only silent may still fetch.
func (m *Manager) isDown(broker int32) bool {
	absent := m.lease.absent.Load()
	return absent != nil && slices.Contains(absent.gone, broker) && !slices.Contains(absent.mayLead, broker)
}

// sendClientsAway ends the waits for the partitions that another broker may lead by now.
func (m *Manager) sendClientsAway(absent []int32) {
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
		if p.mu.Lock(); p.state.leading {
			synced, acked = p.synced.TakeAll(), p.acked.TakeAll()
		}
		p.mu.Unlock()
		synced.Done(ErrMayBeReplaced)
		acked.Done(ErrMayBeReplaced)
	}
	if partitions > 0 {
		m.cfg.Logger.Warn("this broker has no lease from the controller, and other brokers may lead in its place: "+
			"telling clients to look for other leaders", "partitions", partitions, "brokers", absent)
	}
}

// deserted reports whether this leader has no lease, and a successor may lead in its place.
func (p *Partition) deserted() bool {
	absent := p.m.lease.absent.Load()
	if absent == nil {
		return false
	}
	return p.hasSuccessorIn(absent.mayLead) || (absent.unapplied > 0 && p.deposed())
}

// deposed reports whether metadata that this leader has not applied takes the partition from it.
func (p *Partition) deposed() bool {
	_, state := p.m.cfg.Latest().Partition(metadata.PartitionID{TopicID: p.TopicID(), Index: p.TopicPartition().Partition})
	return p.leadership.Load().IsLeader && (state == nil || state.Leader != p.m.cfg.NodeID)
}

// CheckAcknowledges returns an error if this leader has no lease and a successor is gone. A write would
// time out, and each retry would append its records again.
func (p *Partition) CheckAcknowledges() error {
	switch absent := p.m.lease.absent.Load(); {
	case absent == nil || !p.hasSuccessorIn(absent.gone):
		return nil
	case p.mayBeReplaced(p.leadership.Load()):
		return ErrMayBeReplaced
	}
	return errSuccessorDown
}

func (p *Partition) hasSuccessorIn(brokers []int32) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for f := range p.state.successors() {
		if slices.Contains(brokers, f.id) {
			return true
		}
	}
	return false
}

// MayBeOutdated reports whether this broker's metadata may name it as a leader although it was replaced.
func (m *Manager) MayBeOutdated() bool {
	absent := m.lease.absent.Load()
	inDoubt := absent != nil && (len(absent.mayLead) > 0 || absent.unapplied > 0)
	return inDoubt || m.cfg.Logs.Stalled()
}

// mayBeReplaced reports whether a client should look for another leader. A broker with a stalled disk
// has asked to be replaced, and may be unable to store the metadata that would tell it the outcome.
func (p *Partition) mayBeReplaced(l *Leadership) bool {
	return l.ISR > 1 && p.log.Stalled() || p.deserted()
}

// acknowledgeable returns the offset (exclusive) up to which the waiters in Partition.synced are due. Called with mu held.
func (p *Partition) acknowledgeable() int64 {
	r := &p.state
	end := r.durable
	if r.leading {
		end = min(end, r.ceiling)
	}
	if r.asLeader == nil || r.asLeader.drain == nil && p.m.holdsLease() && !p.log.Stalled() && !p.m.cfg.Blocked() {
		return end
	}
	for f := range r.successors() {
		end = min(end, max(f.end, r.highWatermark))
	}
	return end
}

// successors lists the followers that the controller may elect next: those that are or may be in the ISR, and
// the ELR if the ISR has no follower.
func (r *replication) successors() iter.Seq[*follower] {
	return func(yield func(*follower) bool) {
		for i := 0; r.asLeader != nil && i < len(r.asLeader.followers); i++ {
			f := &r.asLeader.followers[i]
			if (f.inSync || f.joining || len(r.partition.ISR) == 1 && slices.Contains(r.partition.ELR, f.id)) && !yield(f) {
				return
			}
		}
	}
}
