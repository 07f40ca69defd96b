package state

import (
	"slices"
	"time"

	"kserver/internal/planted"
)

// Before a voluntary handover the leader drains the partition: it acts as if it had no lease, and waits until its
// successors have what it has acknowledged by itself. Writes continue meanwhile.

// drainLagMax is how long a follower may delay a drain that another has completed. It then leaves the ISR.
const drainLagMax = 5 * time.Second

// drain is the state of a leader that is about to hand over.
type drain struct {
	end      int64 // the offset that the successors must reach
	since    int64 // in ms
	complete bool  // the controller may have been told, so only the controller can end the drain
}

// AppendedAlone records an append in epoch, up to the offset end (exclusive), whose producer does not wait for the followers.
func (r *Replication) AppendedAlone(epoch int32, end int64) {
	if r.asLeader != nil && r.LeadsSince(epoch) {
		r.asLeader.unreplicated = max(r.asLeader.unreplicated, end)
	}
}

// successors iterates over the followers that the controller may elect next: those that are or may be in the ISR, and
// the ELR if the ISR has no follower.
func (r *Replication) successors(yield func(*follower) bool) {
	followers := r.followers()
	for i := range followers {
		f := &followers[i]
		electedFromELR := len(r.partition.ISR) == 1 && slices.Contains(r.partition.ELR, f.id)
		if (f.inSync || f.joining || electedFromELR) && !yield(f) {
			return
		}
	}
}

// HasSuccessorIn reports whether the controller may elect one of some brokers in place of this leader.
func (r *Replication) HasSuccessorIn(brokers []int32) bool {
	for f := range r.successors {
		if slices.Contains(brokers, f.id) {
			return true
		}
	}
	return false
}

// DrainResult is the result of Drain.
type DrainResult int8

// The results of Drain. After Abandoned the lease applies again, so more writes may be due.
const (
	Draining DrainResult = iota
	Drained
	Abandoned
)

// Drain begins or continues a drain. It abandons the drain if that would make producers wait for a follower that is
// hopeless; lag is the time since that follower had the whole log. now is in ms.
func (r *Replication) Drain(now int64, eligible Eligibility, hopeless func(id int32, lag time.Duration) bool) DrainResult {
	defer r.check()
	if r.asLeader == nil {
		return Drained
	}
	if r.asLeader.drain == nil {
		r.asLeader.drain = &drain{end: r.asLeader.unreplicated, since: now}
	}
	d, result := r.asLeader.drain, Drained
	for f := range r.successors {
		if electable := f.inSync || eligible(f.id, -1); !electable || !r.lacks(f) {
			continue
		}
		if !d.complete && hopeless(f.id, time.Duration(now-f.caughtUp)*time.Millisecond) {
			r.EndDrain()
			return Abandoned
		}
		result = Draining
	}
	d.complete = d.complete || result == Drained
	return result
}

// EndDrain lets the lease apply again.
func (r *Replication) EndDrain() {
	if r.asLeader != nil {
		r.asLeader.drain = nil
	}
}

// lacks reports whether a drain waits for a follower.
func (r *Replication) lacks(f *follower) bool {
	d := r.asLeader.drain
	return d != nil && max(f.end, r.highWatermark) < d.end && !planted.Is(planted.DrainNotAwaited)
}

// delaysDrain reports whether a follower should leave the ISR, so that a complete replica can take over. now is in ms.
func (r *Replication) delaysDrain(f *follower, now int64) bool {
	complete := func(other follower) bool { return other.inSync && !r.lacks(&other) }
	return r.lacks(f) && now-r.asLeader.drain.since > drainLagMax.Milliseconds() && slices.ContainsFunc(r.asLeader.followers, complete)
}

// DrainAwaits reports whether a drain waits for a successor that is not down.
func (r *Replication) DrainAwaits(down func(id int32) bool) bool {
	for f := range r.successors {
		if r.lacks(f) && !down(f.id) {
			return true
		}
	}
	return false
}

// ELRIsUndrained reports whether a member of the ELR lacks records when the drain is over. A shutdown ends even an incomplete one.
func (r *Replication) ELRIsUndrained(shuttingDown bool) bool {
	return slices.ContainsFunc(r.followers(), func(f follower) bool {
		return slices.Contains(r.partition.ELR, f.id) && r.lacks(&f) && (r.asLeader.drain.complete || shuttingDown)
	})
}
