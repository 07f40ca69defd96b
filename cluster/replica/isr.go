package replica

import (
	"math"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/replica/state"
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
	ISR                         []state.Member
	// LeaderRecoveryState is 1 while a leader that was elected uncleanly recovers (KIP-704).
	LeaderRecoveryState int8
}

// ISRResult is the partition's state on the controller after an ISR change, or the error.
type ISRResult struct {
	Err                 *protocol.Error
	ISR                 []int32
	PartitionEpoch      int32
	LeaderRecoveryState int8
}

// retryBackoff is the pause after the controller's response. It gives the metadata time to catch up.
const retryBackoff = 100 * time.Millisecond

// eligible returns the partition's eligibility check in a metadata image. It is used with mu held.
func (p *Partition) eligible(image *metadata.MetadataImage) state.Eligibility {
	return func(id int32, epoch int64) bool {
		b, ok := image.Broker(id)
		return ok && b.Active() && (epoch < 0 || b.Epoch == epoch) && b.HasOnlineDir(p.state.Partition()) && !p.excludes(id)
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
	if !p.state.HasFollowers() || !p.activated.Load() {
		p.mu.Unlock()
		return
	}
	isr, again := p.state.Review(p.log.LogEndOffset(), now, p.maxLag(), p.eligible(image))
	if again > 0 {
		cfg.Clock.AfterFunc(again, p.reviewAgain)
	}
	of := p.state.Partition()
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
	p.state.ReviewIsDue()
	p.mu.Unlock()
	p.reviewISR()
}

// proposeISR proposes isr to the controller, and retries until there is a definite result or the
// partition's metadata changes.
func (p *Partition) proposeISR(of *metadata.Partition, isr []state.Member) {
	change := ISRChange{
		TopicID: p.TopicID(), Partition: p.TopicPartition().Partition,
		LeaderEpoch: of.LeaderEpoch, PartitionEpoch: of.PartitionEpoch, ISR: isr,
	}
	p.m.cfg.Alter.AlterISR(change, func(r ISRResult) {
		p.mu.Lock()
		if !p.state.IsCurrent(of) || p.gone.Load() != 0 {
			p.mu.Unlock()
			p.reviewISR()
			return
		}
		// Another follower may have caught up in the meantime. It does not report that again while the
		// partition is idle.
		again := p.reviewISR
		switch {
		case r.Err == nil:
			l := *p.leadership.Load()
			l.ISR = len(r.ISR)
			p.state.Accepted(r.ISR, r.PartitionEpoch, r.LeaderRecoveryState, p.log.LogEndOffset(), p.m.awake.Now().UnixMilli())
			p.leadership.Store(&l)
		case definite(r.Err.Code):
			p.state.Rejected(p.m.awake.Now().UnixMilli())
		default: // the ISR may have changed despite the error
			again = func() { p.proposeISR(of, isr) }
		}
		p.advanceAndUnlock()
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
