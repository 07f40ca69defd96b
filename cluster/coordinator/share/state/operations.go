package state

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// Errors of the operations.
var (
	errNegativePartition = protocol.Errorf(protocol.InvalidRequest, "The partition id cannot be a negative number.")
	errNegativeLeader    = protocol.Errorf(protocol.InvalidRequest, "The leader epoch cannot be a negative number.")
	errNegativeState     = protocol.Errorf(protocol.InvalidRequest, "The state epoch cannot be a negative number.")
	errWriteUnknown      = protocol.Errorf(protocol.InvalidRequest, "Write operation on uninitialized share partition not allowed.")
	errReadUnknown       = protocol.Errorf(protocol.InvalidRequest, "Read operation on uninitialized share partition not allowed.")
	errNoPartition       = protocol.Errorf(protocol.UnknownTopicOrPartition, "%s", protocol.UnknownTopicOrPartition.Message())
	errOldLeader         = protocol.Errorf(protocol.FencedLeaderEpoch, "%s", protocol.FencedLeaderEpoch.Message())
	errOldState          = protocol.Errorf(protocol.FencedStateEpoch, "%s", protocol.FencedStateEpoch.Message())
)

// exists returns an error if the cluster has no such partition.
func (s *shard) exists(k *Key) *protocol.Error {
	switch {
	case k.Partition < 0:
		return errNegativePartition
	case !s.cfg.Exists(k.Topic, k.Partition):
		return errNoPartition
	}
	return nil
}

// save writes one record, whose replay changes the state.
func save(ev *coordinator.Event, r coordinator.Record) *protocol.Error {
	if err := ev.Write(r); err != nil {
		return protocol.Errorf(coordinator.AppendError(err), "%v", err)
	}
	return nil
}

// initialize creates a state, or resets it to another start offset. With the offset -1, the partition
// leader chooses the offset.
func (s *shard) initialize(ev *coordinator.Event, k *Key, p *kmsg.InitializeShareGroupStateRequestTopicPartition) *protocol.Error {
	if k.Partition >= 0 && p.StateEpoch < 0 {
		return errNegativeState
	}
	if err := s.exists(k); err != nil {
		return err
	}
	next := snapshot{stateEpoch: p.StateEpoch, start: p.StartOffset, createdMs: ev.NowMs(), savedMs: ev.NowMs()}
	if p.StartOffset == -1 {
		next.done = -1
	}
	if now := s.states[*k]; now != nil {
		if p.StateEpoch < now.stateEpoch {
			return errOldState
		}
		if p.StateEpoch == now.stateEpoch && p.StartOffset == -1 {
			return nil // a retry, which may arrive after members have begun to read; Kafka would reset the state
		}
		next.epoch, next.leaderEpoch = now.epoch+1, now.leaderEpoch
	}
	return save(ev, record(typeSnapshot, k, &next))
}

// write stores a state update.
func (s *shard) write(ev *coordinator.Event, k *Key, p *kmsg.WriteShareGroupStateRequestTopicPartition) *protocol.Error {
	now := s.states[*k]
	switch {
	case p.Partition < 0:
		return errNegativePartition
	case p.LeaderEpoch < 0:
		return errNegativeLeader
	case p.StateEpoch < 0:
		return errNegativeState
	case now == nil:
		return errWriteUnknown
	case p.LeaderEpoch < now.leaderEpoch:
		return errOldLeader
	case p.StateEpoch < now.stateEpoch:
		return errOldState
	}
	if err := s.exists(k); err != nil {
		return err
	}
	u := snapshot{epoch: now.epoch, leaderEpoch: now.leaderEpoch, start: p.StartOffset, done: p.DeliveryCompleteCount}
	// A delayed write, or a leader that does not know that its failed write was stored, must not undo progress.
	switch {
	case u.start < now.start:
		u.start, u.done = now.start, now.done
	case u.start == now.start:
		u.done = max(u.done, now.done)
	}
	for i := range p.StateBatches {
		one := &p.StateBatches[i]
		b := Batch{one.FirstOffset, one.LastOffset, Delivery(one.DeliveryState), one.DeliveryCount}
		if !b.valid() {
			return protocol.Errorf(protocol.InvalidRequest, "The state batch from offset %d to %d is invalid.", b.First, b.Last)
		}
		u.batches = append(u.batches, b)
	}
	return save(ev, s.changed(ev, k, now, &u))
}

// changed returns the record for a change: an update, or a snapshot after UpdatesPerSnapshot updates.
func (s *shard) changed(ev *coordinator.Event, k *Key, now *stored, u *snapshot) coordinator.Record {
	if now.updates < s.cfg.UpdatesPerSnapshot {
		return record(typeUpdate, k, u)
	}
	next := *now
	next.update(u)
	next.createdMs = ev.NowMs()
	return record(typeSnapshot, k, next.renewed(ev.NowMs()))
}

// read returns the state to the partition leader, and stores its leader epoch to fence earlier leaders.
func (s *shard) read(ev *coordinator.Event, k *Key, leaderEpoch int32) (snapshot, *protocol.Error) {
	now := s.states[*k]
	switch {
	case k.Partition < 0:
		return snapshot{}, errNegativePartition
	case leaderEpoch < 0:
		return snapshot{}, errNegativeLeader
	case now == nil:
		return snapshot{}, errReadUnknown
	case leaderEpoch < now.leaderEpoch:
		return snapshot{}, errOldLeader
	}
	if err := s.exists(k); err != nil {
		return snapshot{}, err
	}
	if leaderEpoch != now.leaderEpoch {
		u := snapshot{epoch: now.epoch, leaderEpoch: leaderEpoch, start: now.start, done: now.done}
		if err := save(ev, s.changed(ev, k, now, &u)); err != nil {
			return snapshot{}, err
		}
		now = s.states[*k]
	}
	return now.snapshot, nil
}

// summary returns the state without fencing any leader. For a partition without state it returns the
// start offset -1 and no error.
func (s *shard) summary(k *Key) (snapshot, *protocol.Error) {
	if err := s.exists(k); err != nil {
		return snapshot{}, err
	}
	if now := s.states[*k]; now != nil {
		return now.snapshot, nil
	}
	return snapshot{start: -1, done: -1}, nil
}

// remove deletes a state. A missing state is not an error.
func (s *shard) remove(ev *coordinator.Event, k *Key) *protocol.Error {
	if err := s.exists(k); err != nil {
		return err
	}
	if s.states[*k] == nil {
		return nil
	}
	return save(ev, record(typeSnapshot, k, nil))
}

// topicsDeleted deletes the states of the topics for which gone returns true.
func (s *shard) topicsDeleted(ev *coordinator.Event, gone func(topic [16]byte) bool) error {
	var tombstones []coordinator.Record
	for _, k := range s.keys() {
		if gone(k.Topic) {
			tombstones = append(tombstones, record(typeSnapshot, &k, nil))
		}
	}
	return ev.WriteInParts(tombstones)
}
