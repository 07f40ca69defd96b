package verify

import (
	"fmt"

	"kserver/protocol/recordbatch"
)

// tailRounds limits how often the search for later records follows the end of a log that grows.
const tailRounds = 4

func onlyOn(s side, r *record) *Difference {
	return &Difference{r.offset, fmt.Sprintf("only %s has this %s", s, r.kind())}
}

// oneSided judges a record that only one side has, or leaves that to checkKeys.
func (c *comparison) oneSided(r *record, has side) error {
	if c.Expired == nil {
		return onlyOn(has, r)
	}
	expired := c.Expired(r.timestamp())
	if r.batch.IsControl() {
		if !expired {
			return onlyOn(has, r)
		}
		if err := c.checkTxnGone(r, has); err != nil {
			return err
		}
	}
	c.compacted++
	c.trackTxn(r.batch, has)
	c.keys.add(r, version{r.offset, has, r.Value == nil && expired}, both)
	return nil
}

// trackTxn updates txnStarts for a batch with records.
func (c *comparison) trackTxn(b recordbatch.Batch, has side) {
	if c.Expired == nil || !b.IsTransactional() {
		return
	}
	for s := range both {
		t := txn{b.ProducerID(), s}
		if _, open := c.txnStarts[t]; b.IsControl() {
			delete(c.txnStarts, t)
		} else if !open && (has == s || has == both) {
			c.txnStarts[t] = b.BaseOffset()
		}
	}
}

// checkTxnGone fails if the side that lacks a marker has records of its transaction. It reads them again, because
// compaction may have removed them since.
func (c *comparison) checkTxnGone(marker *record, has side) error {
	producer := marker.batch.ProducerID()
	first, open := c.txnStarts[txn{producer, has.other()}]
	if !open {
		return nil
	}
	return c.logs[has.other()].scan(first, marker.offset, func(r *record) error {
		if r.batch.ProducerID() == producer && r.offset >= c.start() {
			return onlyOn(has, marker)
		}
		return nil
	})
}

// checkKeys judges the keys whose last record in the compared range is on one side only.
func (c *comparison) checkKeys() error {
	if c.Cut {
		c.keys.excuseOpen()
	}
	if err := c.readTails(); err != nil {
		return err
	}
	suspects := c.keys.oneSided()
	if len(suspects) == 0 {
		return nil
	}
	for _, l := range c.logs {
		err := l.scan(c.start(), c.End, func(r *record) error {
			switch v, found := suspects[hash(r.Key)]; {
			case !found || r.Key == nil || r.batch.IsControl() || r.offset < c.start():
			case !v.expiredTombstone && v.side == l.side && r.offset == v.offset:
				return &Difference{r.offset, fmt.Sprintf("only %s has this record, and compaction does not explain that", l.side)}
			case v.expiredTombstone && v.side != l.side && r.offset < v.offset && r.Value != nil:
				// If the tombstone is gone by now, it may have been aborted, and its marker removed before it was read.
				return c.logs[v.side].scan(v.offset, v.offset+1, func(*record) error {
					return &Difference{v.offset, fmt.Sprintf("%s lacks this tombstone, but has its key at offset %d", l.side, r.offset)}
				})
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// readTails looks for later records and markers after the compared range. The source comes first, because it may
// commit a transaction that the mirror has aborted at its cut.
func (c *comparison) readTails() error {
	from := [2]int64{c.End, c.End}
	for round := 0; round < tailRounds && len(c.keys.oneSided()) > 0; round++ {
		for _, s := range []side{source, mirror} {
			l := c.logs[s]
			to := max(l.end, from[s])
			err := l.scan(from[s], to, func(r *record) error {
				c.keys.add(r, version{offset: r.offset, side: both}, l.side)
				return nil
			})
			if err != nil {
				return err
			}
			from[s] = to
		}
	}
	return nil
}
