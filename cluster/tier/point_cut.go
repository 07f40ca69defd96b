package tier

import (
	"sync/atomic"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/cluster/tier/manifest"
	"kserver/engine"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// maxHold is the longest time for which a recovery point delays an acknowledgement. It allows for brokers in distant regions.
const maxHold = time.Second

// cut is a broker's part of one recovery point. points.mu guards it.
type cut struct {
	taken  time.Time // identifies the point
	began  time.Time // by this broker's clock
	shares map[manifest.Partition]*share
	// inherited has the shares that this broker has taken over from earlier leaders.
	inherited map[manifest.Partition]*share
	image     *metadata.MetadataImage // of the hold; nil if this process had no part in it
	led       []*replica.Partition
	// stopTimer cancels the timeout of the hold. It is nil once the hold has ended.
	stopTimer func()
	// seen is set when the bucket has shown the point as pending.
	seen bool
}

// share is a partition's part of a cut.
type share struct {
	// task uploads pinned. Both are nil for __transaction_state, and task is nil for an overdue snapshot.
	task     *task
	pinned   *engine.Pinned
	pinnedAt time.Time
	// target is the mark that any leader of a tiered partition can complete, or nil. inherited means that an earlier leader has noted it.
	target    *operations.Mark
	inherited bool
	outcome   atomic.Pointer[outcome] // nil until the share is settled
	// rescue is set for a snapshot that is taken for one, outside of a cut.
	rescue *rescue
}

// outcome is what a partition contributes to a point, unless failure says why it cannot.
type outcome struct {
	mark    operations.Mark
	commits []int64
	failure string
}

var (
	leaderChanged = outcome{failure: "its leader has changed during the upload"}
	deletedEarly  = outcome{failure: "records were deleted before their upload"}
	uploadFails   = outcome{failure: "its upload keeps failing"}
)

// keeps reports whether the snapshot of the share is to stay as a whole.
func (s *share) keeps() bool { return s.rescue != nil && s.rescue.keep }

// settle sets the outcome, unless the share is nil or has one.
func (s *share) settle(o outcome) {
	if s != nil && s.outcome.CompareAndSwap(nil, &o) && s.pinned != nil {
		s.pinned.Release()
	}
}

// result returns the outcome, or nil while the share is not settled. A pin that the log has ended settles it.
func (s *share) result() *outcome {
	if s.pinned != nil && s.pinned.Err() != nil {
		s.settle(outcome{failure: s.pinned.Err().Error()})
	}
	return s.outcome.Load()
}

// TakePoint does this broker's part in one round of a recovery point. It returns nil if that has succeeded, and may block on the disk.
func (m *Manager) TakePoint(req operations.TakePoint) *operations.Obstacle {
	switch p := m.points; req.Round {
	case operations.RoundPrepare:
		_, obstacle := p.leaders(m.cfg.Image())
		return obstacle
	case operations.RoundHold:
		return p.hold(req)
	case operations.RoundResume, operations.RoundCancel:
		return p.endHold(req)
	default:
		return p.obstacle("it does not know the request")
	}
}

func (p *points) obstacle(why string) *operations.Obstacle {
	return operations.BrokerObstacle(p.m.cfg.NodeID, why)
}

// includes reports whether a point needs the partitions of a topic.
func (p *points) includes(t *metadata.Topic) bool {
	return t.Name == protocol.TransactionStateTopic || p.m.cfg.Protected(t)
}

// leaders returns the partitions of a point that this broker leads, or why it cannot take part.
func (p *points) leaders(image *metadata.MetadataImage) (led []*replica.Partition, _ *operations.Obstacle) {
	cfg := &p.m.cfg
	for t := range image.Topics() {
		if !p.includes(t) {
			continue
		}
		for i, state := range t.Partitions {
			if leader, ok := image.Broker(state.Leader); ok && !leader.HasStore() {
				return nil, operations.PartitionObstacle(t.Name, int32(i), "its leader has no object store")
			} else if ok && leader.ID != cfg.NodeID {
				continue
			}
			r, missing := cfg.Replicas.Partition(t.Name, int32(i))
			if missing != nil || !r.Leadership().IsLeader || r.Activate() != nil || r.Restoring() {
				return nil, operations.PartitionObstacle(t.Name, int32(i), "it is offline")
			}
			led = append(led, r)
		}
	}
	if _, err := cfg.Generation(); err != nil && len(led) > 0 {
		return nil, p.obstacle("it cannot write to the object store")
	}
	return led, nil
}

// checkMetadata returns nil if this broker has applied exactly the metadata of a point, so that all agree on the leaders.
func (p *points) checkMetadata(req operations.TakePoint) *operations.Obstacle {
	cfg := &p.m.cfg
	if !cfg.HasSession() || cfg.Image().Version != req.MetadataOffset || cfg.LatestImage().Version != req.MetadataOffset {
		return p.obstacle("its metadata lags, or keeps changing")
	}
	return nil
}

// hold notes the ends of the partitions, and keeps all later records from clients until endHold, or for maxHold.
func (p *points) hold(req operations.TakePoint) *operations.Obstacle {
	if obstacle := p.checkMetadata(req); obstacle != nil {
		return obstacle
	}
	image := p.m.cfg.Image()
	led, obstacle := p.leaders(image)
	if obstacle != nil {
		return obstacle
	}
	c := &cut{taken: req.Taken, began: p.now(), image: image, led: led, shares: make(map[manifest.Partition]*share, len(led))}
	for _, r := range led {
		c.shares[idOf(r)] = &share{task: p.m.uploader(idOf(r))}
	}
	if obstacle := p.begin(c); obstacle != nil {
		return obstacle
	}
	for _, r := range led {
		s := c.shares[idOf(r)]
		if tp := r.TopicPartition(); tp.Topic == protocol.TransactionStateTopic {
			p.m.cfg.Committing(tp.Partition, s.settleCommits)
		} else if s.task == nil {
			s.settle(outcome{failure: "its leader does not upload it"})
		}
	}
	return nil
}

func idOf(r *replica.Partition) manifest.Partition {
	return manifest.Partition{TopicID: r.TopicID(), Index: r.TopicPartition().Partition}
}

func (s *share) settleCommits(producerIDs []int64, code protocol.ErrorCode) {
	if code != protocol.None {
		s.settle(outcome{failure: "its coordinator is not available"})
		return
	}
	s.settle(outcome{commits: producerIDs})
}

// begin makes c this broker's cut, and holds its partitions.
func (p *points) begin(c *cut) *operations.Obstacle {
	p.holding.Lock()
	defer p.holding.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cut != nil && p.cut.stopTimer != nil {
		return p.obstacle("it is taking another point")
	}
	p.dropCut()
	for _, r := range c.led {
		if s := c.shares[idOf(r)]; s.task != nil {
			s.task.hold(s)
		} else {
			r.Hold(r.Log().LogEndOffset)
		}
	}
	stop := p.m.cfg.Clock.AfterFunc(maxHold, func() { p.endHold(operations.TakePoint{Round: operations.RoundCancel, Taken: c.taken}) })
	p.cut, c.stopTimer = c, stop
	return nil
}

// endHold lets the partitions acknowledge again. The cut is valid only if all brokers have held at the same time.
func (p *points) endHold(req operations.TakePoint) *operations.Obstacle {
	p.holding.Lock()
	defer p.holding.Unlock()
	p.mu.Lock()
	c, obstacle := p.cut, p.checkMetadata(req)
	if c == nil || !c.taken.Equal(req.Taken) || c.stopTimer == nil {
		p.mu.Unlock()
		return p.obstacle("it has waited too long for the other brokers")
	}
	c.stopTimer()
	c.stopTimer = nil
	valid := req.Round == operations.RoundResume && obstacle == nil
	if !valid {
		p.dropCut()
	}
	p.mu.Unlock()
	for _, r := range c.led {
		r.Resume()
	}
	p.m.counters.held.Add(int64(p.now().Sub(c.began)))
	if valid {
		for _, r := range c.led {
			if t := c.shares[idOf(r)].task; t != nil {
				t.wake()
			}
		}
		p.wake()
	}
	return obstacle
}

// dropCut releases the pins of the cut, if there is one. Its hold has ended, and mu is held.
func (p *points) dropCut() {
	p.cut.giveUp()
	p.cut = nil
}

func (c *cut) giveUp() {
	if c == nil {
		return
	}
	for _, shares := range [...]map[manifest.Partition]*share{c.shares, c.inherited} {
		for _, s := range shares { // the order has no effect
			s.settle(outcome{failure: "the point was given up"})
		}
	}
}

// close stops the job, and releases the pins.
func (p *points) close() {
	p.stop()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cut.giveUp()
}
