package backend

import (
	"errors"

	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// Storage stores a coordinator's records in an internal topic, through the replica manager. It
// implements coordinator.Storage.
type Storage struct {
	Replicas *replica.Manager
	Topic    string
	// Do schedules a function that may block. bytes is its expected memory use.
	Do func(bytes int64, run func())

	backlogs backlogs
}

// waitDone calls a coordinator back when its batch is durable.
type waitDone func(error)

func (f waitDone) Reached(_ int32, err error) { f(err) }

// Append implements coordinator.Storage.
func (s *Storage) Append(partition, leaderEpoch int32, batch recordbatch.Batch, done func(error)) (int64, error) {
	p, perr := s.Replicas.Partition(s.Topic, partition)
	if perr != nil {
		return 0, protocol.Errorf(protocol.NotLeaderOrFollower, "%s", perr.Text())
	}
	w := write{p, leaderEpoch, batch, done}
	if !s.backlogs.exists(partition) {
		info, err := p.Append(batch, leaderEpoch, true, engine.AppendOptions{Origin: engine.OriginCoordinator, Place: engine.OnLoop})
		switch {
		case err == nil:
			w.await(info)
			return info.FirstOffset, nil
		case !errors.Is(err, engine.ErrWouldBlock):
			return 0, coordinatorError(err)
		}
	}
	if err := p.Log().RefuseIfFull(batch); err != nil { // a batch that fails in the backlog makes the coordinator load again
		return 0, coordinatorError(err)
	}
	return s.backlogs.add(partition, w, s.Do)
}

// write is a batch for the log of a partition, and the arguments of Append that go with it.
type write struct {
	p           *replica.Partition
	leaderEpoch int32
	batch       recordbatch.Batch
	done        func(error)
}

// await calls done when the appended batch is durable.
func (w write) await(info engine.AppendInfo) {
	if already, err := w.p.WaitAppended(info, true, waitDone(w.done), 0); already || err != nil {
		w.done(err)
	}
}

// coordinatorError maps an append error to the code that coordinators expect: a leader epoch
// mismatch becomes NOT_LEADER_OR_FOLLOWER.
func coordinatorError(err error) *protocol.Error {
	e := replica.KafkaError(err)
	if e.Code == protocol.FencedLeaderEpoch || e.Code == protocol.UnknownLeaderEpoch {
		return protocol.Errorf(protocol.NotLeaderOrFollower, "%s", e.Text())
	}
	return e
}

// Replay implements coordinator.Storage.
func (s *Storage) Replay(partition int32, fn func(recordbatch.Batch) error, committed func(error)) error {
	p, perr := s.Replicas.Partition(s.Topic, partition)
	if perr != nil {
		return perr
	}
	s.backlogs.discard(partition)
	if err := p.Activate(); errors.Is(err, replica.ErrFencePending) {
		return protocol.Errorf(protocol.CoordinatorLoadInProgress, "The log waits for its disk.")
	} else if err != nil {
		return err
	}
	if p.Restoring() {
		return protocol.Errorf(protocol.CoordinatorLoadInProgress, "The log waits for its backup.")
	}
	end := p.Log().LogEndOffset()
	if err := p.Log().Replay(end, fn); err != nil {
		return err
	}
	already, err := p.WaitCommitted(end, waitDone(committed), 0)
	if already {
		committed(nil)
	}
	return err
}

// MaxBatchBytes implements coordinator.Storage.
func (s *Storage) MaxBatchBytes(partition int32) int {
	p, err := s.Replicas.Partition(s.Topic, partition)
	if err != nil {
		return engine.DefaultLogConfig().MaxMessageBytes
	}
	return p.Log().Config().MaxMessageBytes
}
