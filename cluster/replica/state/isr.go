package state

import (
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/internal/planted"
)

// followerWait is how long the high watermark waits for a follower that is about to catch up,
// counted from its last fetch.
const followerWait = time.Second

// Member is an ISR member with its broker epoch, which is -1 if unknown.
type Member struct {
	ID    int32
	Epoch int64
}

// Eligibility reports whether a broker with the given broker epoch may be in an ISR (KIP-841, KIP-903).
type Eligibility func(id int32, epoch int64) bool

// Review decides whether a leader with followers needs another ISR. end is the log end offset; now and maxLag
// (replica.lag.time.max.ms) are in ms.
//
// The caller must propose a non-nil isr, which begins with this broker, and report the result with Accepted or Rejected. If again
// is not 0, the caller must call ReviewIsDue after that time, and review again.
func (r *Replication) Review(end, now, maxLag int64, eligible Eligibility) (isr []Member, again time.Duration) {
	defer r.check()
	o := r.asLeader
	awaits := o.refresh(end, now, eligible)
	if wait, expires := o.nextExpiry(now, maxLag); (awaits || expires) && !o.reviewDue {
		o.reviewDue, again = true, wait
	}
	if !o.proposing {
		if isr = r.nextISR(end, now, maxLag, eligible); isr != nil {
			o.propose(isr)
		}
	}
	return isr, again
}

// ReviewIsDue records that the time which Review has asked for has passed.
func (r *Replication) ReviewIsDue() {
	if r.asLeader != nil {
		r.asLeader.reviewDue = false
	}
}

// refresh updates the time-dependent state of the followers. A follower that has reached end is caught up as of now, so the
// followers of an idle partition need not report their offset repeatedly. refresh reports whether the high watermark waits
// for a follower that is about to catch up.
func (o *leaderState) refresh(end, now int64, eligible Eligibility) (awaits bool) {
	for i := range o.followers {
		f := &o.followers[i]
		if f.end >= end {
			f.caughtUp = now
		}
		f.awaited = f.awaited && now-f.fetched < followerWait.Milliseconds() && eligible(f.id, f.epoch)
		awaits = awaits || f.awaited
	}
	return awaits
}

// nextExpiry reports whether an in-sync follower reaches maxLag (ms) before the next periodic review.
// wait is the time until then, capped at followerWait.
func (o *leaderState) nextExpiry(now, maxLag int64) (wait time.Duration, expires bool) {
	ms := followerWait.Milliseconds()
	for i := range o.followers {
		f := &o.followers[i]
		if lag := now - f.caughtUp; f.inSync && lag > maxLag/2 && lag <= maxLag {
			ms, expires = min(ms, maxLag-lag+1), true
		}
	}
	return time.Duration(ms) * time.Millisecond, expires
}

// nextISR returns the ISR to propose, or nil if no change is needed. A
// follower that lags for maxLag ms leaves the ISR. A follower joins if its
// broker is eligible, it has all committed records and it keeps up. Kafka does not require it to keep
// up; there a stalled follower joins and leaves repeatedly while the ISR is too small for the high
// watermark to rise.
//
// The controller may know more than the metadata shows, such as a stalled disk, and then refuses the whole
// proposal. So the followers that were to join are tried again one at a time, and hold up no other change.
func (r *Replication) nextISR(end, now, maxLag int64, eligible Eligibility) (isr []Member) {
	mayJoin := func(f *follower) bool {
		epochStart := r.asLeader.epochStart
		hasCommitted := epochStart >= 0 && f.end >= max(r.highWatermark, epochStart)
		caughtUp := hasCommitted && f.keepsUp(end, now, maxLag)
		return !f.inSync && eligible(f.id, f.epoch) && !r.lacks(f) && (caughtUp || planted.Is(planted.AnyoneJoins))
	}
	changes := false
	var retry *follower
	isr = append(isr, Member{r.partition.Leader, -1})
	for i := range r.asLeader.followers {
		f := &r.asLeader.followers[i]
		member := f.inSync && f.keepsUp(end, now, maxLag) && !r.delaysDrain(f, now)
		switch {
		case !mayJoin(f):
		case f.rejected == 0:
			member = true
		case retry == nil || f.rejected < retry.rejected:
			retry = f
		}
		if changes = changes || member != f.inSync; member {
			isr = append(isr, Member{f.id, f.epoch})
		}
	}
	switch {
	case changes:
		return isr
	case retry != nil:
		return append(isr, Member{retry.id, retry.epoch})
	}
	return nil
}

func (f *follower) keepsUp(end, now, maxLag int64) bool {
	return f.end >= end || now-f.caughtUp <= maxLag
}

// propose records that isr is in flight. Until the result is known, the high watermark waits for the members of both ISRs.
func (o *leaderState) propose(isr []Member) {
	o.proposing = true
	for i := range o.followers {
		f := &o.followers[i]
		next := slices.ContainsFunc(isr, func(m Member) bool { return m.ID == f.id })
		f.joining = !f.inSync && next
		f.inSync = f.inSync && (next || !planted.Is(planted.LeaverNotAwaited))
	}
}

// IsCurrent reports whether this broker still leads in the state for which it has proposed an ISR. Otherwise the result is void.
func (r *Replication) IsCurrent(proposedIn *metadata.Partition) bool {
	return r.LeadsIn(proposedIn.LeaderEpoch) && r.partition.PartitionEpoch == proposedIn.PartitionEpoch
}

// Accepted applies the controller's response to a current proposal. end and now are as for Lead.
func (r *Replication) Accepted(isr []int32, partitionEpoch int32, recoveryState int8, end, now int64) {
	next := *r.partition
	// The response lacks the ELR, which depends on the controller's min.insync.replicas. Until
	// the metadata has it, every replica that may be a member is treated as an ELR member.
	next.ELR = slices.DeleteFunc(slices.Concat(next.ISR, next.ELR), func(id int32) bool { return slices.Contains(isr, id) })
	next.ISR, next.PartitionEpoch, next.RecoveryState = isr, partitionEpoch, recoveryState
	r.asLeader.endProposal()
	r.Lead(&next, end, now)
}

// Rejected records that the controller has refused a current proposal, and so the followers that were to join. now is in ms.
func (r *Replication) Rejected(now int64) {
	defer r.check()
	for i := range r.asLeader.followers {
		if f := &r.asLeader.followers[i]; f.joining {
			f.rejected = now
		}
	}
	r.asLeader.endProposal()
}

func (o *leaderState) endProposal() {
	o.proposing = false
	for i := range o.followers {
		o.followers[i].joining = false
	}
}
