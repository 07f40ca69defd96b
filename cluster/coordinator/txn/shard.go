package txn

import (
	"log/slog"
	"maps"
	"slices"
	"strings"

	"kserver/cluster/coordinator"
	"kserver/engine"
	"kserver/internal/planted"
	"kserver/protocol"
)

// shard holds the transactional ids of one partition of __transaction_state. The runtime calls it with the
// partition locked; it implements coordinator.State.
type shard struct {
	partition int32
	c         *Coordinator
	log       *slog.Logger
	ids       map[string]*entry
	loaded    bool // between Loaded and Unloaded
	loadedMs  int64
	// aborting and expiring are set while a check for timed-out transactions, or for expired ids, is
	// scheduled.
	aborting, expiring bool
}

// entry is the state of one transactional id: the stored transaction, plus in-memory state that a new
// coordinator rebuilds.
type entry struct {
	id string
	*transaction
	// unmarked lists, sorted, the partitions that still need their marker while the state is Prepare*.
	unmarked []engine.TopicPartition
	// waiting holds the requests that resume when all markers are written.
	waiting []*waiting
}

func newShard(partition int32, c *Coordinator) *shard {
	return &shard{partition: partition, c: c, log: c.cfg.Logger.With("partition", partition), ids: make(map[string]*entry)}
}

// Check implements coordinator.State.
func (s *shard) Check(r coordinator.Record) error {
	_, _, _, err := readRecord(coordinator.ReplayedRecord{Key: r.Key, Value: r.Value})
	return err
}

// Replay implements coordinator.State. A record that does not decode fails the load: it may be the decision to commit, and
// without it the transaction would be aborted on the partitions that have no marker yet.
func (s *shard) Replay(r coordinator.ReplayedRecord) error {
	id, t, known, err := readRecord(r)
	if err != nil || !known {
		return err
	}
	e := s.ids[id]
	switch {
	case t == nil:
		if e != nil {
			delete(s.ids, id)
			s.count(-1)
		}
		return nil
	case e == nil:
		e = &entry{id: id}
		s.ids[id] = e
		s.count(+1)
	}
	e.transaction, e.unmarked = t, nil
	if t.state.preparing() {
		e.unmarked = t.partitions
	}
	return nil
}

// count updates the IDs gauge, which includes a shard only between Loaded and Unloaded.
func (s *shard) count(by int64) {
	if s.loaded {
		s.c.metrics.IDs.Add(by)
	}
}

// ReplayEndTransaction implements coordinator.State. This topic has no transactional writes.
func (s *shard) ReplayEndTransaction(int64, int16, bool) error { return nil }

// Loaded implements coordinator.State. It finishes the transactions that the previous coordinator left
// in a Prepare* state.
func (s *shard) Loaded(ev *coordinator.Event) {
	s.loaded, s.loadedMs = true, ev.NowMs()
	s.count(int64(len(s.ids)))
	for _, e := range s.inOrder() {
		if e.state.preparing() && !planted.Is(planted.DecisionForgotten) {
			s.finish(ev, e)
		}
	}
	s.scheduleAborts(ev)
	s.scheduleExpiry(ev)
	if len(s.ids) > 0 {
		s.log.Info("transactional ids loaded", "ids", len(s.ids))
	}
}

// Unloaded implements coordinator.State. Waiting requests fail with code, so that clients look for the
// new coordinator.
func (s *shard) Unloaded(ev *coordinator.Event, code protocol.ErrorCode) {
	s.count(-int64(len(s.ids)))
	s.loaded = false
	for _, e := range s.inOrder() {
		for _, w := range e.take() {
			ev.Answer(func(protocol.ErrorCode) { w.reply(code) })
		}
	}
}

// inOrder lists the entries sorted by id, so that work on all of them is deterministic.
func (s *shard) inOrder() []*entry {
	return slices.SortedFunc(maps.Values(s.ids), func(a, b *entry) int { return strings.Compare(a.id, b.id) })
}

// transaction returns the state of a transactional id, or nil if the id is unknown.
func (s *shard) transaction(id string) *transaction {
	if e := s.ids[id]; e != nil {
		return e.transaction
	}
	return nil
}

// apply writes the next state of a transactional id, and starts the markers or timers for that state.
func (s *shard) apply(ev *coordinator.Event, id string, next *transaction) protocol.ErrorCode {
	if s.ids[id] == nil && !s.reserveID(ev, next.owner) {
		return protocol.PolicyViolation
	}
	r := record(id, next, s.c.cfg.Cluster.FeatureLevel())
	if next.state == Ongoing && !ev.Fits(r, endingBytes) { // the record that ends the transaction would not fit
		return coordinator.AppendError(&protocol.Error{Code: protocol.MessageTooLarge})
	}
	if err := ev.Write(r); err != nil {
		return coordinator.AppendError(err)
	}
	e := s.ids[id]
	switch {
	case e.state.preparing():
		s.finish(ev, e)
	case e.state == Ongoing:
		s.scheduleAborts(ev)
	default:
		s.scheduleExpiry(ev)
	}
	return protocol.None
}

// final reports whether the error code is fatal for the client's producer.
func final(code protocol.ErrorCode) bool {
	switch code {
	case protocol.InvalidTxnState, protocol.InvalidProducerIDMapping, protocol.InvalidProducerEpoch, protocol.ProducerFenced:
		return true
	}
	return false
}

// confirm keeps a coordinator that has been replaced from rejecting a transaction that its successor
// began; see coordinator.Event.Confirm. The record repeats the id's current state, or is a tombstone
// if the id is unknown.
func (s *shard) confirm(ev *coordinator.Event, id string) protocol.ErrorCode {
	r := tombstone(id)
	if t := s.transaction(id); t != nil {
		r = record(id, t, s.c.cfg.Cluster.FeatureLevel())
	}
	return coordinator.AppendError(ev.Confirm(r))
}
