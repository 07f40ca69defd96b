package txn

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// scheduleAborts checks periodically for timed-out transactions, as long as any transaction is open.
func (s *shard) scheduleAborts(ev *coordinator.Event) {
	if s.aborting {
		return
	}
	s.aborting = true
	ev.After(s.c.cfg.AbortInterval, func(ev *coordinator.Event) {
		s.aborting = false
		if s.abortTimedOut(ev) {
			s.scheduleAborts(ev)
		}
	})
}

// abortTimedOut aborts the transactions that have timed out, and reports whether any remain open.
func (s *shard) abortTimedOut(ev *coordinator.Event) (open bool) {
	now, version := ev.NowMs(), s.c.cfg.Cluster.FeatureLevel()
	var late []*entry
	for _, e := range s.ids {
		if e.timedOut(now, s.loadedMs) {
			late = append(late, e)
		} else {
			open = open || e.state == Ongoing
		}
	}
	slices.SortFunc(late, func(a, b *entry) int { return strings.Compare(a.id, b.id) })
	for _, e := range late {
		s.log.Info("aborting a transaction that has timed out", "transactionalId", e.id, "producerId", e.producerID, "epoch", e.epoch, "timeoutMs", e.timeoutMs)
		if code := s.apply(ev, e.id, e.fence(version, now)); code != protocol.None {
			s.log.Warn("cannot abort a timed-out transaction: will retry", "transactionalId", e.id, "err", code.String())
			open = true
			continue
		}
		s.c.metrics.TimedOut.Add(1)
	}
	return open
}

// scheduleExpiry checks periodically for expired transactional ids, as long as the shard has any ids.
func (s *shard) scheduleExpiry(ev *coordinator.Event) {
	if s.expiring || len(s.ids) == 0 {
		return
	}
	s.expiring = true
	ev.After(s.c.cfg.ExpiryInterval, func(ev *coordinator.Event) {
		s.expiring = false
		before := ev.ReachedMs() - s.c.cfg.IDExpiration.Milliseconds()
		s.removeIDs(ev, s.idle(func(e *entry) bool { return e.updateMs <= before }))
		s.scheduleExpiry(ev)
	})
}

// idle lists the ids that have no transaction in progress and for which wanted returns true, longest
// idle first.
func (s *shard) idle(wanted func(*entry) bool) (out []*entry) {
	for _, e := range s.ids {
		if e.state != Ongoing && !e.state.preparing() && wanted(e) {
			out = append(out, e)
		}
	}
	slices.SortFunc(out, func(a, b *entry) int { return cmp.Or(cmp.Compare(a.updateMs, b.updateMs), cmp.Compare(a.id, b.id)) })
	return out
}

// removeIDs removes transactional ids from the log and the state.
func (s *shard) removeIDs(ev *coordinator.Event, idle []*entry) {
	records := make([]coordinator.Record, len(idle))
	for i, e := range idle {
		records[i] = tombstone(e.id)
	}
	before := len(s.ids)
	if err := ev.WriteInParts(records); err != nil {
		s.log.Warn("cannot remove idle transactional ids", "err", err)
	}
	s.c.metrics.Expired.Add(int64(before - len(s.ids)))
}

// reserveID makes space for one more transactional id of owner. At the broker's limit it removes a
// sixteenth of this shard's expendable ids, and returns false if it cannot remove any. A shard that
// holds less than its share of the limit has not caused the shortage, and may always grow.
func (s *shard) reserveID(ev *coordinator.Event, owner uint32) bool {
	limit := s.c.cfg.MaxIDs
	if s.c.metrics.IDs.Load() < int64(limit) || len(s.ids) < limit/int(s.c.partitions.Load()) {
		return true
	}
	expendable := s.expendable(owner, ev.ReachedMs())
	if len(expendable) == 0 {
		s.log.Warn("cannot add a transactional id: too many ids have open transactions", "limit", limit)
		return false
	}
	n := (len(expendable) + 15) / 16
	s.log.Warn("too many transactional ids: expiring idle ids early", "limit", limit, "forgotten", n)
	before := len(s.ids)
	s.removeIDs(ev, expendable[:n])
	return len(s.ids) < before
}

// abandonedAfter is the idle time after which an id makes space for the new id of any owner.
const abandonedAfter = time.Hour

// expendable lists the idle ids that may make space for a new id of owner, in the order of removal. These
// are the abandoned ids, oldest first. If there are none, they are its own and those of owners that have
// more ids: each is the longest idle id of the owner that has the most ids left.
func (s *shard) expendable(owner uint32, nowMs int64) []*entry {
	if abandoned := s.idle(func(e *entry) bool { return e.updateMs <= nowMs-abandonedAfter.Milliseconds() }); len(abandoned) > 0 {
		return abandoned
	}
	held := make(map[uint32]int)
	for _, e := range s.ids {
		held[e.owner]++
	}
	idle := s.idle(func(e *entry) bool { return e.owner == owner || held[e.owner] > held[owner] })
	left := make(map[*entry]int, len(idle)) // the ids that its owner has when an id's turn comes
	for _, e := range idle {
		left[e] = held[e.owner]
		held[e.owner]--
	}
	slices.SortStableFunc(idle, func(a, b *entry) int { return cmp.Compare(left[b], left[a]) })
	return idle
}
