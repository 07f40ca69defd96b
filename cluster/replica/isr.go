package replica

import (
	"math"
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/internal/planted"
	"kserver/protocol"
)

// ISRAlterer asks the controller to change an ISR (AlterPartition, KIP-497, KIP-841, KIP-903).
type ISRAlterer interface {
	// AlterISR calls done once, on any goroutine, with the result or the error.
	AlterISR(c ISRChange, done func(ISRResult))
}

// ISRChange is the ISR that the leader of a partition proposes.
type ISRChange struct {
	TopicID                     [16]byte
	Partition                   int32
	LeaderEpoch, PartitionEpoch int32
	ISR                         []BrokerState
	// LeaderRecoveryState is 1 while a leader that was elected uncleanly recovers (KIP-704).
	LeaderRecoveryState int8
}

// BrokerState is an ISR member with its broker epoch, which is -1 if unknown.
type BrokerState struct {
	ID    int32
	Epoch int64
}

// ISRResult is the partition's state on the controller after an ISR change, or the error.
type ISRResult struct {
	Err                 *protocol.Error
	ISR                 []int32
	PartitionEpoch      int32
	LeaderRecoveryState int8
}

const (
	// followerWait is how long the high watermark waits for a follower that is about to catch up,
	// counted from its last fetch.
	followerWait = time.Second
	// retryBackoff is the pause after the controller's response. It gives the metadata time to catch up.
	retryBackoff = 100 * time.Millisecond
)

// review updates the time-dependent state of the followers. end is the leader's log end offset, and
// now is in ms. A follower that has reached end is caught up as of now, so the followers of an idle
// partition need not report their offset repeatedly. review reports whether the high watermark waits
// for a follower that is about to catch up.
func (o *leaderState) review(end, now int64, eligible eligibility) (awaits bool) {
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

// eligibility reports whether a broker with the given broker epoch may be in an ISR (KIP-841,
// KIP-903).
type eligibility func(id int32, epoch int64) bool

// nextISR returns the ISR to propose, or nil if no change is needed or a change is in flight. A
// follower that lags for maxLag ms (replica.lag.time.max.ms) leaves the ISR. A follower joins if its
// broker is eligible, it has all committed records and it keeps up. Kafka does not require it to keep
// up; there a stalled follower joins and leaves repeatedly while the ISR is too small for the high
// watermark to rise.
//
// The controller may know more than the metadata shows, such as a stalled disk, and then refuses the whole
// proposal. So the followers that were to join are tried again one at a time, and hold up no other change.
func (r *replication) nextISR(end, now, maxLag int64, eligible eligibility) (isr []BrokerState) {
	if !r.leading || r.asLeader == nil || r.asLeader.proposing {
		return nil
	}
	mayJoin := func(f *follower) bool {
		return !f.inSync && eligible(f.id, f.epoch) && !r.lacks(f) && (planted.Is(planted.AnyoneJoins) ||
			f.keepsUp(end, now, maxLag) && f.end >= r.highWatermark && r.asLeader.epochStart >= 0 && f.end >= r.asLeader.epochStart)
	}
	changes := false
	var retry *follower
	isr = append(isr, BrokerState{r.self, -1})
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
			isr = append(isr, BrokerState{f.id, f.epoch})
		}
	}
	switch {
	case changes:
		return isr
	case retry != nil:
		return append(isr, BrokerState{retry.id, retry.epoch})
	}
	return nil
}

func (f *follower) keepsUp(end, now, maxLag int64) bool {
	return f.end >= end || now-f.caughtUp <= maxLag
}

// markProposed records that isr has been proposed to the controller.
func (r *replication) markProposed(isr []BrokerState) {
	r.asLeader.proposing = true
	for i := range r.asLeader.followers {
		f := &r.asLeader.followers[i]
		next := slices.ContainsFunc(isr, func(b BrokerState) bool { return b.ID == f.id })
		f.joining = !f.inSync && next
		f.inSync = f.inSync && (next || !planted.Is(planted.LeaverNotAwaited))
	}
}

// clearProposal records that the controller has responded, so no ISR change is in flight.
func (r *replication) clearProposal() {
	r.asLeader.proposing = false
	for i := range r.asLeader.followers {
		r.asLeader.followers[i].joining = false
	}
}

// markRejected records that the controller has refused the followers that were to join.
func (r *replication) markRejected(now int64) {
	for i := range r.asLeader.followers {
		if f := &r.asLeader.followers[i]; f.joining {
			f.rejected = now
		}
	}
}

// eligible returns the partition's eligibility check in a metadata image. It is used with mu held.
func (p *Partition) eligible(image *metadata.MetadataImage) eligibility {
	return func(id int32, epoch int64) bool {
		b, ok := image.Broker(id)
		return ok && b.Active() && (epoch < 0 || b.Epoch == epoch) && b.HasOnlineDir(p.state.partition) && !p.excludes(id)
	}
}

// reviewISR proposes an ISR change to the controller if one is needed.
func (p *Partition) reviewISR() { p.reviewISRWith(p.m.cfg.Image()) }

func (p *Partition) reviewISRWith(image *metadata.MetadataImage) {
	cfg := &p.m.cfg
	if cfg.Alter == nil {
		return
	}
	now := p.m.awake.Now().UnixMilli()
	p.mu.Lock()
	if !p.state.leading || p.state.asLeader == nil || !p.activated.Load() {
		p.mu.Unlock()
		return
	}
	end := p.log.LogEndOffset()
	maxLag := p.maxLag()
	awaits := p.state.asLeader.review(end, now, p.eligible(image))
	if wait, expires := p.state.asLeader.nextExpiry(now, maxLag); (awaits || expires) && !p.state.asLeader.reviewDue {
		p.state.asLeader.reviewDue = true
		cfg.Clock.AfterFunc(wait, p.reviewAgain)
	}
	isr := p.state.nextISR(end, now, maxLag, p.eligible(image))
	if isr != nil {
		p.state.markProposed(isr)
	}
	of := p.state.partition
	due := p.advance()
	started := p.takeCompletedDeletions() // the low watermark may rise when a broker goes down
	p.mu.Unlock()
	p.notify(due)
	started.Done(nil)
	if isr != nil {
		isr[0].Epoch = cfg.BrokerEpoch()
		p.proposeISR(of, isr)
	}
}

// maxLag returns replica.lag.time.max.ms. There is no limit while this broker's own disk may be too
// slow to serve fetches: the leader would otherwise remove the followers that should take over.
func (p *Partition) maxLag() int64 {
	limit := p.m.cfg.Replication.LagTimeMax
	if appends, _ := p.m.cfg.Logs.DiskWait(); appends > limit/4 || p.log.Stalled() {
		return math.MaxInt64
	}
	return limit.Milliseconds()
}

// reviewAgain is the timer callback that repeats a review. The timer is set when the high watermark
// waits for a follower, or a follower is close to its lag limit.
func (p *Partition) reviewAgain() {
	p.mu.Lock()
	if p.state.asLeader != nil {
		p.state.asLeader.reviewDue = false
	}
	p.mu.Unlock()
	p.reviewISR()
}

// proposeISR proposes isr to the controller, and retries until there is a definite result or the
// partition's metadata changes.
func (p *Partition) proposeISR(of *metadata.Partition, isr []BrokerState) {
	change := ISRChange{
		TopicID: p.TopicID(), Partition: p.TopicPartition().Partition,
		LeaderEpoch: of.LeaderEpoch, PartitionEpoch: of.PartitionEpoch, ISR: isr,
	}
	p.m.cfg.Alter.AlterISR(change, func(r ISRResult) {
		p.mu.Lock()
		now := p.state.partition
		// Drop a stale proposal.
		if now.LeaderEpoch != of.LeaderEpoch || now.PartitionEpoch != of.PartitionEpoch || !p.state.leading || p.gone.Load() != 0 {
			p.mu.Unlock()
			p.reviewISR()
			return
		}
		// Another follower may have caught up in the meantime. It does not report that again while the
		// partition is idle.
		again := p.reviewISR
		switch {
		case r.Err == nil:
			next := *now
			next.ISR, next.PartitionEpoch, next.RecoveryState = r.ISR, r.PartitionEpoch, r.LeaderRecoveryState
			// The response lacks the ELR, which depends on the controller's min.insync.replicas. Until
			// the metadata has it, every replica that may be a member is treated as an ELR member.
			next.ELR = slices.DeleteFunc(slices.Concat(now.ISR, now.ELR), func(id int32) bool { return slices.Contains(r.ISR, id) })
			l := *p.leadership.Load()
			l.ISR = len(r.ISR)
			p.state.clearProposal()
			p.state.lead(&next, p.log.LogEndOffset(), p.m.awake.Now().UnixMilli())
			p.leadership.Store(&l)
		case definite(r.Err.Code):
			p.state.markRejected(p.m.awake.Now().UnixMilli())
			p.state.clearProposal()
		default: // the ISR may have changed despite the error
			again = func() { p.proposeISR(of, isr) }
		}
		due := p.advance()
		p.mu.Unlock()
		p.notify(due)
		p.m.cfg.Clock.AfterFunc(retryBackoff, again)
	})
}

// definite reports whether an error proves that the ISR is unchanged and the leader's view is current.
// Any other error may come from a retry of a request that succeeded but whose response was lost. A
// joining replica may then be in the ISR, so it counts as a member until the metadata arrives.
func definite(code protocol.ErrorCode) bool {
	return code == protocol.IneligibleReplica || code == protocol.OperationNotAttempted
}

// BrokersChanged reviews the ISRs against the broker states in image: an unfenced broker may now join.
func (m *Manager) BrokersChanged(image *metadata.MetadataImage) { m.reviewAll(image) }

// reviewAll reviews the ISR of every partition that this broker leads and that has followers.
func (m *Manager) reviewAll(image *metadata.MetadataImage) {
	for p := range m.hosted {
		if l := p.leadership.Load(); l.IsLeader && l.Replicas > 1 {
			p.reviewISRWith(image)
		}
	}
}

// reviewPeriodically reviews all ISRs, and schedules itself again after half of replica.lag.time.max.ms.
func (m *Manager) reviewPeriodically() {
	if m.closed.Load() {
		return
	}
	m.reviewAll(m.cfg.Image())
	m.cfg.Clock.AfterFunc(m.cfg.Replication.LagTimeMax/2, m.reviewPeriodically)
}
