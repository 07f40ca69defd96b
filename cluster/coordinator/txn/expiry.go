package txn

import (
	"cmp"
	"slices"
	"strings"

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
		before := ev.NowMs() - s.c.cfg.IDExpiration.Milliseconds()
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

// reserveID makes space for one more transactional id. At the broker's limit it removes a sixteenth of
// this shard's idle ids. It returns false if it cannot remove any. As an exception, a shard without
// idle ids may grow while it holds less than its share of the limit.
func (s *shard) reserveID(ev *coordinator.Event) bool {
	if s.c.metrics.IDs.Load() < int64(s.c.cfg.MaxIDs) {
		return true
	}
	idle := s.idle(func(*entry) bool { return true })
	if len(idle) == 0 && len(s.ids) < s.c.cfg.MaxIDs/int(s.c.partitions.Load()) {
		return true
	}
	if len(idle) == 0 {
		s.log.Warn("cannot add a transactional id: too many ids have open transactions", "limit", s.c.cfg.MaxIDs)
		return false
	}
	n := (len(idle) + 15) / 16
	s.log.Warn("too many transactional ids: expiring idle ids early", "limit", s.c.cfg.MaxIDs, "forgotten", n)
	before := len(s.ids)
	s.removeIDs(ev, idle[:n])
	return len(s.ids) < before
}
