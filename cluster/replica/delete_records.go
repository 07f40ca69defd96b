package replica

import (
	"sync"
	"time"

	"kserver/cluster/policy"
	"kserver/cluster/replica/purgatory"
	"kserver/engine"
	"kserver/engine/producer"
	"kserver/protocol"
)

// ToHighWatermark, passed as the offset to DeleteRecords, means the high watermark.
const ToHighWatermark = -1

// Deletion asks for the records of a partition below Offset to be deleted.
type Deletion struct {
	Partition *Partition
	Offset    int64
	// Done is called once: with the low watermark (the lowest log start offset among the replicas on live
	// brokers) when that reaches Offset, or with an error. It may run on any goroutine, and must not block.
	Done func(lowWatermark int64, err *protocol.Error)
}

// DeleteRecords carries out deletions, with one write to each log directory. Those that the other replicas
// have not applied after timeout end with REQUEST_TIMED_OUT. Deleting records that are already gone is not an
// error. It blocks on the disk, but not on the other replicas.
func (m *Manager) DeleteRecords(deletions []Deletion, timeout time.Duration) {
	var valid []Deletion
	var starts []engine.LogStart
	for _, d := range deletions {
		if start, err := d.Partition.checkDeletion(d.Offset); err != nil {
			d.Done(-1, err)
		} else {
			valid, starts = append(valid, d), append(starts, engine.LogStart{Log: d.Partition.log, Offset: start})
		}
	}
	for i, err := range m.cfg.Logs.SetLogStartOffsets(starts) {
		if d := valid[i]; err != nil {
			d.Done(-1, KafkaError(err))
		} else {
			d.Partition.awaitLowWatermark(starts[i].Offset, timeout, d.Done)
		}
	}
}

// awaitLowWatermark calls done when the followers have applied a new log start offset.
func (p *Partition) awaitLowWatermark(start int64, timeout time.Duration, done func(int64, *protocol.Error)) {
	d := &deletion{p: p, done: done}
	p.mu.Lock()
	if !p.state.Leads() { // the new leader may still have the records
		p.mu.Unlock()
		done(-1, errNotLeader)
		return
	}
	if p.lowWatermark() >= start {
		p.mu.Unlock()
		d.Reached(0, nil)
		return
	}
	if !p.state.HasFollowers() { // the log was truncated while this broker was a follower
		p.mu.Unlock()
		done(-1, errNotLeader)
		return
	}
	p.state.Waiters().Deletions.Wait(start, d, 0)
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

// checkDeletion returns the log start offset that a request for offset leads to, or why it is refused.
func (p *Partition) checkDeletion(offset int64) (int64, *protocol.Error) {
	if _, err := p.checkLeader(AnyEpoch); err != nil {
		return -1, err
	}
	if protocol.IsInternalTopic(p.TopicPartition().Topic) {
		return -1, protocol.Errorf(protocol.InvalidTopicException, "Cannot delete records of internal topic %s", p.TopicPartition().Topic)
	}
	if err := p.Leadership().Mirror.refusal(); err != nil {
		return -1, err
	}
	if err := p.CheckTrim(); err != nil {
		return -1, err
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
	return offset, nil
}

// CheckTrim returns an error if the topic policy lets only retention raise the log start offset.
func (p *Partition) CheckTrim() *protocol.Error {
	return policy.CheckUnprotected(p.m.cfg.Image(), p.TopicPartition().Topic, "be trimmed")
}

// lowWatermark returns the lowest log start offset among the live replicas, or -1 if one of them has
// not reported its offset yet. Called with mu held.
func (p *Partition) lowWatermark() int64 {
	image := p.m.cfg.Image()
	return min(p.log.LogStartOffset(), p.state.LowestLogStart(func(id int32) bool {
		b, ok := image.Broker(id)
		return ok && b.Active()
	}))
}

// takeCompletedDeletions removes and returns the deletions that all live replicas have applied.
// Called with mu held.
func (p *Partition) takeCompletedDeletions() *purgatory.Waiters {
	if w := p.state.Waiters(); w != nil && w.Deletions.Len() > 0 {
		return w.Deletions.Take(p.lowWatermark())
	}
	return nil
}

// takeAllDeletions removes and returns all pending deletions. Called with mu held.
func (p *Partition) takeAllDeletions() *purgatory.Waiters {
	if w := p.state.Waiters(); w != nil {
		return w.Deletions.TakeAll()
	}
	return nil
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
