package replica

import (
	"kserver/cluster/replica/purgatory"
	"kserver/engine"
	"kserver/internal/planted"
	"kserver/protocol"
)

// This file registers the requests that wait for an offset, and completes them.

// WaitAppended registers w to be called when an append can be acknowledged: when this replica has
// synced it, or, with allAcks or without a lease, when all in-sync replicas have. If that is already the
// case, it returns true and does not call w.
func (p *Partition) WaitAppended(info engine.AppendInfo, allAcks bool, w purgatory.Reached, token int32) (already bool, _ error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failed != nil {
		return false, p.failed
	}
	if !p.state.LeadsSince(info.LeaderEpoch) {
		return false, errNotLeader
	}
	queue, reached := &p.acked, p.state.HighWatermark()
	if !allAcks || planted.Is(planted.AckedByOne) {
		queue, reached = &p.synced, p.acknowledgeable()
	}
	if info.LastOffset < reached {
		if allAcks && !p.state.EnoughInSync(p.minISR()) {
			return false, errNotEnoughAfterAppend
		}
		return true, nil
	}
	queue.Wait(info.LastOffset+1, w, token)
	return false, nil
}

// WatchSync calls w once this leader has synced the records before offset, whatever its followers have. It is only for
// measurements: w may never be called if the log fails or the leadership changes. Without followers, it only returns false.
func (p *Partition) WatchSync(offset int64, w purgatory.Reached) bool {
	p.mu.Lock()
	replicated, synced := p.state.HasFollowers(), offset <= p.state.Durable()
	if replicated && !synced {
		p.state.Waiters().Syncs.Wait(offset, w, 0)
	}
	p.mu.Unlock()
	if replicated && synced {
		w.Reached(0, nil)
	}
	return replicated
}

// WaitCommitted registers w to be called when all records before offset are committed. If they already
// are, it returns true and does not call w. It may block on the disk.
func (p *Partition) WaitCommitted(offset int64, w purgatory.Reached, token int32) (already bool, _ error) {
	if _, err := p.checkLeader(AnyEpoch); err != nil {
		return false, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.failed != nil:
		return false, p.failed
	case !p.state.Leads():
		return false, errNotLeader
	case offset <= p.state.HighWatermark():
		return true, nil
	}
	p.acked.Wait(offset, w, token)
	return false, nil
}

// dueWaiters is what a change of the replication state has completed.
type dueWaiters struct {
	watched, synced, acked *purgatory.Waiters
	rose                   bool // the high watermark
}

// advance raises the log's high watermark as far as the replicas allow, and returns the waiters that
// are now due. Called with mu held; the caller calls notify after releasing mu.
func (p *Partition) advance() (due dueWaiters) {
	if due.rose = p.activated.Load() && p.state.Advance(p.minISR()); due.rose {
		p.log.UpdateHighWatermark(p.state.HighWatermark())
		due.acked = p.acked.Take(p.state.HighWatermark())
	}
	if p.synced.Len() > 0 {
		due.synced = p.synced.Take(p.acknowledgeable())
	}
	if w := p.state.Waiters(); w != nil {
		due.watched = w.Syncs.Take(p.state.Durable())
	}
	return due
}

// minISR returns min.insync.replicas, which changes only with mu held.
func (p *Partition) minISR() int { return p.leadership.Load().MinISR }

// advanceAndUnlock ends a change of the state: it releases mu, and completes the waiters that are now due.
func (p *Partition) advanceAndUnlock() {
	due := p.advance()
	p.mu.Unlock()
	p.notify(due)
}

// acknowledgeable returns the offset (exclusive) up to which the waiters in synced are due. Called with mu held.
func (p *Partition) acknowledgeable() int64 {
	// Without followers the answer does not matter, so the clock is not read.
	secure := p.state.HasFollowers() && p.m.lease.Held() && !p.log.Stalled() && !p.m.cfg.Blocked()
	return p.state.Acknowledgeable(secure)
}

// notify wakes consumers before it acknowledges producers. So a fetch that follows an
// acknowledgement finds the records, even in a session whose partitions were all quiet.
func (p *Partition) notify(due dueWaiters) {
	due.watched.Done(nil)
	if due.rose {
		p.signal()
	}
	due.acked.Done(nil)
	due.synced.Done(nil)
}

// signal wakes all watchers of the partition.
func (p *Partition) signal() {
	p.consumers.Signal()
	p.followers.Signal()
}

// fail completes all current and future waits with err. Future waits get the first error.
func (p *Partition) fail(err *protocol.Error) {
	p.mu.Lock()
	if p.failed == nil {
		p.failed = err
	}
	synced, acked, started := p.synced.TakeAll(), p.acked.TakeAll(), p.takeAllDeletions()
	p.mu.Unlock()
	synced.Done(err)
	acked.Done(err)
	started.Done(err)
	p.signal()
}
