package backend

import (
	"fmt"
	"slices"
	"sync"

	"kserver/cluster/coordinator"
	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/protocol"
)

// maxBacklogBytes limits the batches of one internal topic that wait for a worker.
const maxBacklogBytes = 32 << 20

var errBacklogFull = protocol.Errorf(protocol.CoordinatorNotAvailable, "The coordinator's log is waiting for the disk.")

// backlogs holds the batches that cannot be appended at once. Coordinators run on the event loops, which must not
// wait while a segment is opened, rolled or synced. A coordinator is the only writer of its partition, so the
// offsets of such batches are known in advance. A worker appends them at exactly those offsets, in order.
//
// The coordinator's state already includes them. So if one fails, all later ones fail too, until the state is
// loaded again.
type backlogs struct {
	mu          sync.Mutex
	byPartition map[int32]*backlog
	bytes       int
}

// backlog exists for a partition while it has waiting batches, and after one has failed.
type backlog struct {
	appending sync.Mutex // held while a batch is appended; taken before backlogs.mu

	waiting  []write // the first one may be being appended
	from, to int64   // offsets of the waiting batches
	failed   error
}

func (bs *backlogs) exists(partition int32) bool {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	return bs.byPartition[partition] != nil
}

// add accepts a batch and returns its first offset. Calls for one partition must not overlap.
func (bs *backlogs) add(partition int32, w write, do func(int64, func())) (first int64, err error) {
	w.batch = slices.Clone(w.batch)
	bs.mu.Lock()
	b, running := bs.byPartition[partition]
	switch {
	case running && b.failed != nil:
		err = b.failed
	case bs.bytes > 0 && bs.bytes+len(w.batch) > maxBacklogBytes:
		err = errBacklogFull
	case !running:
		end := w.p.Log().LogEndOffset()
		if b = (&backlog{from: end, to: end}); bs.byPartition == nil {
			bs.byPartition = make(map[int32]*backlog)
		}
		bs.byPartition[partition] = b
	}
	if err == nil {
		first, b.to = b.to, b.to+int64(w.batch.LastOffsetDelta())+1
		b.waiting = append(b.waiting, w)
		bs.bytes += len(w.batch)
	}
	bs.mu.Unlock()
	if err == nil && !running {
		do(0, func() {
			for bs.appendNext(partition, b) {
			}
		})
	}
	return first, err
}

// appendNext appends the first waiting batch, and reports whether there is another.
func (bs *backlogs) appendNext(partition int32, b *backlog) (more bool) {
	b.appending.Lock()
	bs.mu.Lock()
	waiting, at := b.waiting, b.from
	bs.mu.Unlock()
	if len(waiting) == 0 { // discarded
		b.appending.Unlock()
		return false
	}
	w := waiting[0]
	info, err := w.p.Append(w.batch, w.leaderEpoch, true, engine.AppendOptions{Origin: engine.OriginCoordinator, AtOffset: &at})
	if err != nil {
		bs.failAndUnlock(b, lateError(w, err))
		return false
	}
	bs.mu.Lock()
	b.waiting, b.from, bs.bytes = b.waiting[1:], info.LastOffset+1, bs.bytes-len(w.batch)
	if more = len(b.waiting) > 0; !more {
		delete(bs.byPartition, partition)
	}
	bs.mu.Unlock()
	b.appending.Unlock()
	w.await(info)
	return more
}

// lateError is the error for all requests of a coordinator whose accepted batch was rejected. While the log is
// usable, it makes the coordinator load its state again instead of waiting for the next leader epoch.
func lateError(w write, err error) error {
	code := protocol.NotLeaderOrFollower
	if w.p.Leadership().IsLeader && w.p.Log().Err() == nil {
		code = protocol.CoordinatorNotAvailable
	}
	late := protocol.Errorf(code, "%v", err)
	if cause := replica.KafkaError(err).Code; cause == protocol.InvalidProducerEpoch || cause == protocol.TransactionCoordinatorFenced {
		return fmt.Errorf("%w: %w", coordinator.ErrFencedLate, late)
	}
	return late
}

// failAndUnlock fails the waiting batches, and releases b.appending.
func (bs *backlogs) failAndUnlock(b *backlog, err error) {
	bs.mu.Lock()
	lost := b.waiting
	b.waiting, b.failed = nil, err
	for _, w := range lost {
		bs.bytes -= len(w.batch)
	}
	bs.mu.Unlock()
	b.appending.Unlock()
	for _, w := range lost {
		w.done(err)
	}
}

// discard ends the backlog of a state that has been unloaded. None of its batches is appended afterwards.
func (bs *backlogs) discard(partition int32) {
	bs.mu.Lock()
	b := bs.byPartition[partition]
	bs.mu.Unlock()
	if b == nil {
		return
	}
	b.appending.Lock()
	bs.failAndUnlock(b, protocol.Errorf(protocol.CoordinatorNotAvailable, "The coordinator's state is being loaded again."))
	bs.mu.Lock()
	defer bs.mu.Unlock()
	if bs.byPartition[partition] == b {
		delete(bs.byPartition, partition)
	}
}
