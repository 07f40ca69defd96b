package share

import (
	"slices"
	"sync"
	"time"

	"kserver/cluster/coordinator/share/state"
	"kserver/cluster/replica"
	"kserver/cluster/replica/purgatory"
	"kserver/protocol"
)

// Partition is a share-partition: the state of one share group on one partition, kept by the
// partition's leader for one leader epoch. All methods may be called from any goroutine.
//
//	loading ----> serving ----> gone: the broker does not lead any more, or the state was deleted
//	       \----------------/
type Partition struct {
	m     *Manager
	key   state.Key
	log   *replica.Partition
	epoch int32 // leader epoch

	watchers purgatory.Watchers // fetches that wait for available records

	mu         sync.Mutex
	records    *inFlight       // nil while loading
	closeErr   *protocol.Error // why this Partition was closed; nil while it is open
	stateEpoch int32
	writing    bool     // a write is in flight
	archiving  bool     // dead letters are being written
	waiting    []waiter // acknowledgements that wait for a write
	stopTimer  func()   // stops the lock expiry timer; nil if there is no timer
	timerAt    time.Time
}

// waiter is an acknowledgement that waits for the write with the given number.
type waiter struct {
	write uint64
	done  func(*protocol.Error)
}

// load reads the stored state. A group that has never read the partition starts at
// share.auto.offset.reset. That offset is stored before the first record is delivered, so that a later
// leader starts there too.
func (p *Partition) load() {
	p.m.cfg.States.Read(p.key, p.epoch, func(s state.State, err *protocol.Error) {
		if err != nil {
			p.close(err)
			return
		}
		if s.Start >= 0 {
			p.serve(s)
			return
		}
		p.resetOffset(func(start int64, err *protocol.Error) {
			if s.Start = start; err != nil {
				p.close(err)
				return
			}
			change := state.Change{StateEpoch: s.Epoch, LeaderEpoch: p.epoch, Start: s.Start}
			p.m.cfg.States.Write(p.key, change, func(err *protocol.Error) {
				if err != nil {
					p.close(err)
					return
				}
				p.serve(s)
			})
		})
	})
}

// resetOffset finds the offset that share.auto.offset.reset selects, and calls done on a worker.
func (p *Partition) resetOffset(done func(int64, *protocol.Error)) {
	settings := p.m.cfg.Settings(p.key.Group)
	begin := settings.Begin(p.m.cfg.Clock.Now())
	if p.mayHaveLostPosition(settings) {
		begin = protocol.EarliestTimestamp
	}
	lookup := &replica.OffsetLookup{
		Partition: p.log, Do: p.m.cfg.Do,
		Query: replica.OffsetQuery{Timestamp: begin, CurrentLeaderEpoch: p.epoch},
		Done: func(at replica.OffsetAndTimestamp, err *protocol.Error) {
			if err == nil && at.Offset < 0 { // no record is that recent
				at, err = p.log.ListOffset(protocol.LatestTimestamp, p.epoch, replica.ReadUncommitted)
			}
			done(at.Offset, err)
		},
	}
	lookup.Wake()
}

// mayHaveLostPosition reports whether a group without a state may have records waiting, because neither a restore nor a link
// brings positions. That ends when the log has deleted a record from after the restore or the cut. A restore brings back the group's
// old settings, but a link copies none: those are the operator's choice for this cluster.
func (p *Partition) mayHaveLostPosition(s Settings) bool {
	if s.BeginIsDefault && p.log.StartsWithinCopy() {
		return true
	}
	ends := p.m.cfg.RestoredEnds(p.key.Topic)
	var end int64 // of a partition that was added later
	if int(p.key.Partition) < len(ends) {
		end = ends[p.key.Partition]
	}
	return ends != nil && p.log.Log().LogStartOffset() <= end
}

// serve starts to serve fetches from the stored state.
func (p *Partition) serve(s state.State) {
	p.mu.Lock()
	p.records, p.stateEpoch = newInFlight(s.Start, s.Batches), s.Epoch
	p.mu.Unlock()
	p.watchers.Signal()
	p.sendDeadLetters()
	p.closeIfUnused()
}

// close closes the Partition; the next request creates a new one. A write in flight still completes.
func (p *Partition) close(err *protocol.Error) {
	p.mu.Lock()
	if p.closeErr == nil {
		p.closeErr = err
	}
	p.setTimer(time.Time{})
	var storing uint64
	if p.writing {
		storing = p.records.storing
	}
	told := p.take(func(w waiter) bool { return w.write != storing })
	p.mu.Unlock()
	p.m.forget(p)
	for _, w := range told {
		w.done(forClient(err))
	}
	p.watchers.Signal()
}

func (p *Partition) isClosed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.closeErr != nil
}

// take removes waiters and returns them. mu is held.
func (p *Partition) take(which func(waiter) bool) (taken []waiter) {
	p.waiting = slices.DeleteFunc(p.waiting, func(w waiter) bool {
		if which(w) {
			taken = append(taken, w)
			return true
		}
		return false
	})
	return taken
}

// closeIfUnused closes the Partition if its group has no sessions on this broker. If a load or a write is in
// progress, or dead letters are due, it does nothing, and is called again afterwards.
func (p *Partition) closeIfUnused() {
	if p.m.hasMembers(p.key.Group) {
		return
	}
	p.mu.Lock()
	busy := p.records == nil || p.writing || p.archiving || p.records.owesDeadLetters()
	p.mu.Unlock()
	if !busy {
		p.close(errMoved)
	}
}

// limits returns the group's current limits.
func (p *Partition) limits() *limits {
	s := p.m.cfg.Settings(p.key.Group)
	return &limits{deliveries: s.Deliveries, locks: s.Locks, lock: s.Lock, renew: s.Renew, deadLetters: s.DeadLetters}
}

// AckBatch acknowledges the records from First to Last, both inclusive. Types has one acknowledge type
// for all records, or one for each.
type AckBatch struct {
	First, Last int64
	Types       []int8
}

// Acknowledge applies a member's acknowledgements. done is called once: when they are stored, or with
// an error if none was applied. Errors: INVALID_RECORD_STATE, INVALID_REQUEST, NOT_LEADER_OR_FOLLOWER,
// or an error from the share coordinator.
func (p *Partition) Acknowledge(member string, acks []AckBatch, done func(*protocol.Error)) {
	l, now := p.limits(), p.m.cfg.Clock.Now()
	p.mu.Lock()
	if p.records == nil || p.closeErr != nil {
		err := p.closeErr
		p.mu.Unlock()
		if err == nil {
			err = errNotAcquired
		}
		done(forClient(err))
		return
	}
	write, err := p.records.acknowledge(member, acks, now, l)
	if write != 0 {
		p.waiting = append(p.waiting, waiter{write, done})
	}
	p.setTimer(p.records.deadline())
	p.mu.Unlock()
	if write == 0 {
		done(err)
		return
	}
	p.store()
}

// Release releases a member's unacknowledged records.
func (p *Partition) Release(member string) {
	l := p.limits()
	p.change(func(f *inFlight) bool { return f.release(member, l) })
}

// expire releases the records whose locks have expired.
func (p *Partition) expire() {
	l, now := p.limits(), p.m.cfg.Clock.Now()
	p.mu.Lock()
	p.stopTimer = nil
	p.mu.Unlock()
	p.change(func(f *inFlight) bool {
		expired := f.expire(now, l)
		if expired {
			p.m.metrics.LocksExpired.Add(1)
		}
		return expired
	})
}

// change applies f to the records. If f returns true, it wakes the waiting fetches and stores the change.
func (p *Partition) change(f func(*inFlight) bool) {
	p.mu.Lock()
	if p.records == nil || p.closeErr != nil {
		p.mu.Unlock()
		return
	}
	changed := f(p.records)
	p.setTimer(p.records.deadline())
	p.mu.Unlock()
	if changed {
		p.watchers.Signal()
		p.store()
	}
}

// setTimer schedules expire for the time at, or cancels the timer if at is zero. An earlier timer is
// kept, and sets the next timer when it fires: most records are acknowledged in time and need no timer
// of their own. Called with mu held.
func (p *Partition) setTimer(at time.Time) {
	if p.stopTimer != nil && (at.IsZero() || at.Before(p.timerAt)) {
		p.stopTimer()
		p.stopTimer = nil
	}
	if p.stopTimer == nil && !at.IsZero() && p.closeErr == nil {
		p.timerAt = at
		p.stopTimer = p.m.cfg.Clock.AfterFunc(at.Sub(p.m.cfg.Clock.Now()), p.expire)
	}
}

// store writes the pending changes. If a write is in flight, they are written after it completes.
func (p *Partition) store() {
	p.mu.Lock()
	if p.writing || p.closeErr != nil {
		p.mu.Unlock()
		return
	}
	c, due := p.records.beginWrite()
	p.writing = due
	change := state.Change{StateEpoch: p.stateEpoch, LeaderEpoch: p.epoch, Start: c.start, Done: int32(c.done), Batches: c.batches}
	p.mu.Unlock()
	if due {
		p.m.cfg.States.Write(p.key, change, p.stored)
	}
}

// stored handles the result of a write.
func (p *Partition) stored(err *protocol.Error) {
	l, now := p.limits(), p.m.cfg.Clock.Now()
	p.mu.Lock()
	p.writing = false
	p.records.endWrite(err == nil, now, l)
	ended := p.records.storing
	told := p.take(func(w waiter) bool { return w.write == ended })
	p.setTimer(p.records.deadline())
	p.mu.Unlock()
	for _, w := range told {
		w.done(forClient(err))
	}
	if err != nil && err.Code != protocol.CoordinatorNotAvailable {
		p.close(err)
	}
	p.watchers.Signal()
	p.sendDeadLetters()
	p.store()
	p.closeIfUnused()
}

// forClient maps a share coordinator error to the error for the member. A fenced leader reports
// NOT_LEADER_OR_FOLLOWER.
func forClient(err *protocol.Error) *protocol.Error {
	if err != nil && (err.Code == protocol.FencedLeaderEpoch || err.Code == protocol.FencedStateEpoch) {
		return protocol.Errorf(protocol.NotLeaderOrFollower, "%s", err.Text())
	}
	return err
}
