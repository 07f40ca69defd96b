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
	// aborting and expiring say that a look for open transactions, and for idle ids, is due.
	aborting, expiring bool
}

// entry is a transactional id: what the log says of it, and what a new coordinator finds out again.
type entry struct {
	id string
	*transaction
	// unmarked are the partitions that have not taken their marker yet, in order, while the state is Prepare*.
	unmarked []engine.TopicPartition
	// waiting are requests that go on after that.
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

// count keeps the gauge: a shard counts from Loaded to Unloaded.
func (s *shard) count(by int64) {
	if s.loaded {
		s.c.metrics.IDs.Add(by)
	}
}

// ReplayEndTransaction implements coordinator.State: nobody writes to this topic within a transaction.
func (s *shard) ReplayEndTransaction(int64, int16, bool) error { return nil }

// Loaded implements coordinator.State: what the coordinator before has decided is carried out.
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

// Unloaded implements coordinator.State: requests that wait look for the new coordinator.
func (s *shard) Unloaded(ev *coordinator.Event, code protocol.ErrorCode) {
	s.count(-int64(len(s.ids)))
	s.loaded = false
	for _, e := range s.inOrder() {
		for _, w := range e.take() {
			ev.Answer(func(protocol.ErrorCode) { w.reply(code) })
		}
	}
}

// inOrder lists the transactional ids by name: what is done for all of them is done in the same order each time.
func (s *shard) inOrder() []*entry {
	return slices.SortedFunc(maps.Values(s.ids), func(a, b *entry) int { return strings.Compare(a.id, b.id) })
}

// transaction is what is known of a transactional id, nil if nothing is.
func (s *shard) transaction(id string) *transaction {
	if e := s.ids[id]; e != nil {
		return e.transaction
	}
	return nil
}

// apply writes the next state of a transactional id, and sees to what follows from it.
func (s *shard) apply(ev *coordinator.Event, id string, next *transaction) protocol.ErrorCode {
	if s.ids[id] == nil && !s.makeRoom(ev) {
		return protocol.PolicyViolation
	}
	r := record(id, next, s.c.cfg.Cluster.FeatureLevel())
	if next.state == Ongoing && !ev.Fits(r, endingBytes) { // the transaction could never end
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

// final reports whether a client that gets the code gives its producer up.
func final(code protocol.ErrorCode) bool {
	switch code {
	case protocol.InvalidTxnState, protocol.InvalidProducerIDMapping, protocol.InvalidProducerEpoch, protocol.ProducerFenced:
		return true
	}
	return false
}

// confirm has the answer of the event wait until the other replicas still follow this broker. One that stood still for a while
// may take itself for the coordinator although another broker has become it, and would refuse what that one has begun. The
// record says what is known of the id, or that nothing is.
func (s *shard) confirm(ev *coordinator.Event, id string) protocol.ErrorCode {
	r := tombstone(id)
	if t := s.transaction(id); t != nil {
		r = record(id, t, s.c.cfg.Cluster.FeatureLevel())
	}
	if err := ev.Save(r); err != nil {
		return coordinator.AppendError(err)
	}
	return protocol.None
}
