package sim

import (
	"maps"
	"slices"

	"kserver/engine/index"
	"kserver/protocol/recordbatch"
)

// compactedTopic is the topic in which transactions set and delete keys.
const compactedTopic = "c"

// table is the final state that a read_committed consumer builds from a compacted partition: the
// latest committed record of each key that is not deleted.
type table map[string]entry

type entry struct {
	offset int64
	value  string
}

// tableOf builds the table that a consumer gets from batches, given the aborted transactions.
func (c *checks) tableOf(batches []recordbatch.Batch, aborted []index.AbortedTxn) table {
	t := table{}
	for _, b := range batches {
		covers := func(a index.AbortedTxn) bool {
			return a.ProducerID == b.ProducerID() && a.FirstOffset <= b.BaseOffset() && b.BaseOffset() <= a.LastOffset
		}
		if b.IsControl() || b.IsTransactional() && slices.ContainsFunc(aborted, covers) {
			continue
		}
		for r, err := range b.Records(0) {
			switch {
			case err != nil:
				c.w.failf("batch at offset %d: %w", b.BaseOffset(), err)
			case r.Value == nil:
				delete(t, string(r.Key))
			default:
				t[string(r.Key)] = entry{b.BaseOffset() + int64(r.OffsetDelta), string(r.Value)}
			}
		}
	}
	return t
}

// abortedIn lists the aborted transactions of a log that was never compacted, by its markers.
func abortedIn(batches []recordbatch.Batch) (aborted []index.AbortedTxn) {
	open := map[int64]int64{} // first offsets, by producer
	for _, b := range batches {
		first, isOpen := open[b.ProducerID()]
		if marker, ok := b.TxnMarker(); ok {
			if isOpen && !marker.Commit {
				aborted = append(aborted, index.AbortedTxn{ProducerID: b.ProducerID(), FirstOffset: first, LastOffset: b.BaseOffset()})
			}
			delete(open, b.ProducerID())
		} else if b.IsTransactional() && !isOpen {
			open[b.ProducerID()] = b.BaseOffset()
		}
	}
	return aborted
}

// compareTable checks that a replica, however it was compacted, gives the same table as all records
// ever committed: no key is lost, and no deleted key or aborted record has reappeared.
func (c *checks) compareTable(m *machine, r *checkedReplica) {
	log := r.Log()
	aborted, err := log.AbortedTxns(log.LogStartOffset(), r.HighWatermark())
	if err != nil {
		c.w.failf("%s: node %d cannot list the aborted transactions: %w", r.name, m.id, err)
	}
	got, want := c.tableOf(c.read(m, r, 0), aborted), c.tableOf(r.known.batches, abortedIn(r.known.batches))
	for _, key := range slices.Sorted(maps.Keys(got)) {
		if got[key] != want[key] {
			c.w.failf("%s: node %d has key %q at offset %d, a record that was deleted, replaced or aborted", r.name, m.id, key, got[key].offset)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(want)) {
		if _, ok := got[key]; !ok {
			c.w.failf("%s: node %d has lost key %q of offset %d", r.name, m.id, key, want[key].offset)
		}
	}
}
