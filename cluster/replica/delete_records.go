package replica

import (
	"sync"
	"time"

	"kserver/cluster/replica/purgatory"
	"kserver/engine/producer"
	"kserver/protocol"
)

// ToHighWatermark, passed as the offset to DeleteRecords, means the high watermark.
const ToHighWatermark = -1

// DeleteRecords deletes the records below offset. It calls done once with the low watermark (the
// lowest log start offset among the replicas on live brokers) when that reaches offset, or with
// REQUEST_TIMED_OUT after timeout. Deleting records that are already gone is not an error.
//
// DeleteRecords blocks on the disk, but not on the other replicas. done may be called before it
// returns, or later on any goroutine, and must not block.
func (p *Partition) DeleteRecords(offset int64, timeout time.Duration, done func(lowWatermark int64, err *protocol.Error)) {
	start, err := p.deleteBelow(offset)
	if err != nil {
		done(-1, err)
		return
	}
	d := &deletion{p: p, done: done}
	p.mu.Lock()
	if p.lowWatermark() >= start {
		p.mu.Unlock()
		d.Reached(0, nil)
		return
	}
	if p.state.asLeader == nil { // this broker has become a follower, and its log was truncated
		p.mu.Unlock()
		done(-1, errNotLeader)
		return
	}
	p.state.asLeader.deletions.Wait(start, d, 0)
	p.mu.Unlock()
	p.m.cfg.Clock.AfterFunc(timeout, func() { d.Reached(0, errDeletionTimedOut) })
}

// Prune deletes the records below offset from an internal topic, once the coordinator no longer needs
// them. It blocks on the disk.
func (p *Partition) Prune(offset int64) error {
	if _, err := p.checkLeader(AnyEpoch); err != nil {
		return err
	}
	return p.log.SetLogStartOffset(offset)
}

// deleteBelow raises the leader's log start offset. It returns the requested offset, with
// ToHighWatermark resolved.
func (p *Partition) deleteBelow(offset int64) (int64, *protocol.Error) {
	if _, err := p.checkLeader(AnyEpoch); err != nil {
		return -1, err
	}
	if protocol.IsInternalTopic(p.TopicPartition().Topic) {
		return -1, protocol.Errorf(protocol.InvalidTopicException, "Cannot delete records of internal topic %s", p.TopicPartition().Topic)
	}
	if c := p.log.Config(); c.Compact && !c.Delete {
		return -1, protocol.Errorf(protocol.PolicyViolation,
			"Records of partition %s can not be deleted due to the configured policy", p.TopicPartition())
	}
	if offset == ToHighWatermark {
		offset = p.log.HighWatermark()
	}
	if offset < 0 {
		return -1, errOffsetOutOfRange
	}
	if err := p.log.SetLogStartOffset(offset); err != nil {
		return -1, KafkaError(err)
	}
	return offset, nil
}

// lowWatermark returns the lowest log start offset among the live replicas, or -1 if one of them has
// not reported its offset yet. Called with mu held.
func (p *Partition) lowWatermark() int64 {
	low := p.log.LogStartOffset()
	if p.state.asLeader == nil {
		return low
	}
	image := p.m.cfg.Image()
	for i := range p.state.asLeader.followers {
		f := &p.state.asLeader.followers[i]
		if b, ok := image.Broker(f.id); ok && b.Active() {
			low = min(low, f.start)
		}
	}
	return low
}

// takeCompletedDeletions removes and returns the deletions that all live replicas have applied.
// Called with mu held.
func (p *Partition) takeCompletedDeletions() *purgatory.Waiters {
	if p.state.asLeader == nil || p.state.asLeader.deletions.Len() == 0 {
		return nil
	}
	return p.state.asLeader.deletions.Take(p.lowWatermark())
}

// allDeletions removes and returns all pending deletions.
func (o *leaderState) allDeletions() *purgatory.Waiters {
	if o == nil {
		return nil
	}
	return o.deletions.TakeAll()
}

// deletion is a DeleteRecords request that waits for the followers.
type deletion struct {
	p    *Partition
	once sync.Once
	done func(int64, *protocol.Error)
}

var errDeletionTimedOut = protocol.Errorf(protocol.RequestTimedOut, "The records are deleted on the leader, but not on all replicas yet.")

// Reached implements purgatory.Reached.
func (d *deletion) Reached(_ int32, err error) {
	d.once.Do(func() {
		if err != nil {
			d.done(-1, KafkaError(err))
			return
		}
		d.p.mu.Lock()
		low := d.p.lowWatermark()
		d.p.mu.Unlock()
		d.done(low, nil)
	})
}

// Producers lists the producers whose sequence numbers the partition tracks, in no particular order.
func (p *Partition) Producers() ([]producer.Info, *protocol.Error) {
	if _, err := p.checkLeader(AnyEpoch); err != nil {
		return nil, err
	}
	return p.log.Producers(), nil
}
