package compact

import (
	"cmp"
	"slices"

	"kserver/engine/index"
	"kserver/protocol/recordbatch"
)

// cleanedTxns tracks transactions while a cleaning reads batches in offset order, like Kafka's
// CleanedTransactionMetadata. All these transactions are complete, because compaction stops at the
// last stable offset.
type cleanedTxns struct {
	aborted []index.AbortedTxn // aborted transactions that have not begun yet, sorted by first offset
	// running holds the aborted transactions that have begun, by producer id.
	running map[int64]*runningAbort
	// committed holds the producers that have batches of a committed transaction since their last
	// marker.
	committed map[int64]bool
}

type runningAbort struct {
	index.AbortedTxn
	seen bool
}

// begin resets the state. aborted lists the aborted transactions of the batches that will be read.
func (c *cleanedTxns) begin(aborted []index.AbortedTxn) {
	slices.SortFunc(aborted, func(a, b index.AbortedTxn) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	*c = cleanedTxns{aborted: aborted, running: map[int64]*runningAbort{}, committed: map[int64]bool{}}
}

// advance moves the aborted transactions that begin at or before offset to running.
func (c *cleanedTxns) advance(offset int64) {
	for len(c.aborted) > 0 && c.aborted[0].FirstOffset <= offset {
		t := c.aborted[0]
		c.aborted = c.aborted[1:]
		if c.running[t.ProducerID] == nil {
			c.running[t.ProducerID] = &runningAbort{AbortedTxn: t}
		}
	}
}

// batchRead processes a data batch and reports whether it belongs to an aborted transaction.
func (c *cleanedTxns) batchRead(b recordbatch.Batch) (aborted bool) {
	c.advance(b.LastOffset())
	if !b.IsTransactional() {
		return false
	}
	if t := c.running[b.ProducerID()]; t != nil {
		t.seen = true
		return true
	}
	c.committed[b.ProducerID()] = true
	return false
}

// markerRead processes a control batch. alone means that no batch of its transaction remains, so the
// marker may expire. Otherwise, for an abort marker, txn is the transaction that must stay in the
// transaction index.
func (c *cleanedTxns) markerRead(b recordbatch.Batch) (txn *index.AbortedTxn, alone bool) {
	c.advance(b.LastOffset())
	if b.Count() == 0 {
		return nil, true // an earlier cleaning removed the marker record
	}
	m, ok := b.TxnMarker()
	if !ok {
		return nil, false // another kind of control record stays
	}
	id := b.ProducerID()
	if m.Commit {
		alone = !c.committed[id]
		delete(c.committed, id)
		return nil, alone
	}
	t := c.running[id]
	delete(c.running, id)
	if t == nil || !t.seen {
		return nil, true
	}
	return &t.AbortedTxn, false
}
