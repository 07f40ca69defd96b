package verify

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"math"

	"kserver/protocol/recordbatch"
)

// Partition describes what to compare.
type Partition struct {
	Mirror, Source Reader
	// End is where the comparison ends, exclusive: the mirror's high watermark or cut.
	End int64
	// Cut is true if the mirror has aborted the transactions that were open at End.
	Cut bool
	// Expired reports whether compaction may have removed a tombstone or marker with this timestamp. It is nil unless
	// the topic is compacted.
	Expired func(ms int64) bool
}

// Result describes a comparison that has found no difference between the later of the two starts and End.
type Result struct {
	MirrorStart int64 `json:"mirror_start"`
	SourceStart int64 `json:"source_start"`
	End         int64 `json:"end"`
	SourceEnd   int64 `json:"source_end"`
	// Equal counts the records and markers on both sides, and Compacted those that compaction has removed from one.
	Equal     int64 `json:"equal_records"`
	Compacted int64 `json:"compacted_records"`
}

// Difference is the error for logs that differ. There may be more differences, also at lower offsets.
type Difference struct {
	Offset int64
	What   string
}

func (d *Difference) Error() string { return fmt.Sprintf("offset %d: %s", d.Offset, d.What) }

// Compare reads both sides. An error that wraps no *Difference means that one of them could not be read.
func (p Partition) Compare() (Result, error) { return p.compare(maxKeys) }

func (p Partition) compare(keyLimit int) (Result, error) {
	for firstHash := uint64(0); ; {
		c := comparison{
			Partition: p, logs: [2]*log{{side: mirror, read: p.Mirror}, {side: source, read: p.Source}},
			keys: newKeys(firstHash, keyLimit), txnStarts: make(map[txn]int64),
		}
		err := c.walk()
		r := Result{c.logs[mirror].start, c.logs[source].start, p.End, c.logs[source].end, c.equal, c.compacted}
		if err == nil {
			err = c.checkKeys()
		}
		if err != nil || c.keys.lastHash == math.MaxUint64 {
			return r, err
		}
		firstHash = c.keys.lastHash + 1
	}
}

// comparison is one pass over both logs.
type comparison struct {
	Partition
	logs             [2]*log // by side
	equal, compacted int64
	keys             *keys
	// txnStarts has the first offset of each open transaction of a compacted topic.
	txnStarts map[txn]int64
}

// start returns the first offset that retention has left on both sides.
func (c *comparison) start() int64 { return max(c.logs[mirror].start, c.logs[source].start) }

func (c *comparison) walk() error {
	m, s := &cursor{log: c.logs[mirror], limit: c.End}, &cursor{log: c.logs[source], limit: c.End}
	for _, cur := range []*cursor{m, s} { // both sides must respond, even if the mirror is empty
		got, err := cur.read(m.start)
		if err != nil {
			return fmt.Errorf("cannot read %s: %w", cur.side, err)
		}
		cur.start, cur.end, cur.rest = got.Start, got.End, got.Batches
	}
	if s.end < c.End {
		return s.endsBefore()
	}
	for from := c.start(); from < c.End; {
		if err := cmp.Or(m.seek(from), s.seek(from)); err != nil {
			return err
		}
		to := min(m.next, s.next, c.End)
		if from = max(from, c.start()); from >= to {
			continue
		}
		if err := c.compareBatches(m, s, from, to); err != nil {
			return err
		}
		from = to
	}
	return nil
}

// compareBatches compares the offsets [from, to) of the current batches.
func (c *comparison) compareBatches(m, s *cursor, from, to int64) error {
	if b := m.batch; sameBatch(b, s.batch) && from <= b.BaseOffset() && b.NextOffset() == to {
		c.equal += int64(b.Count())
		if c.trackTxn(b, both); c.keys.empty() {
			return nil
		}
		for r, err := range m.records(from, to) {
			if err != nil {
				return err
			}
			c.keys.add(r, version{offset: r.offset, side: both}, both)
		}
		return nil
	}
	return merge(m.records(from, to), s.records(from, to), c.compareRecords)
}

// merge visits the records of two sequences by offset. One argument is nil if only one sequence has that offset.
func merge(left, right iter.Seq2[*record, error], visit func(l, r *record) error) error {
	nextLeft, stopLeft := iter.Pull2(left)
	defer stopLeft()
	nextRight, stopRight := iter.Pull2(right)
	defer stopRight()
	l, leftErr, _ := nextLeft()
	r, rightErr, _ := nextRight()
	for leftErr == nil && rightErr == nil && (l != nil || r != nil) {
		a, b := l, r
		if l != nil && r != nil && l.offset < r.offset {
			b = nil
		} else if l != nil && r != nil && r.offset < l.offset {
			a = nil
		}
		if err := visit(a, b); err != nil {
			return err
		}
		if a != nil {
			l, leftErr, _ = nextLeft()
		}
		if b != nil {
			r, rightErr, _ = nextRight()
		}
	}
	return cmp.Or(leftErr, rightErr)
}

func (c *comparison) compareRecords(m, s *record) error {
	switch {
	case s == nil:
		return c.oneSided(m, mirror)
	case m == nil:
		return c.oneSided(s, source)
	case !recordbatch.SameRecord(m.batch, &m.Record, s.batch, &s.Record):
		return &Difference{m.offset, "the " + s.kind() + " differs"}
	}
	c.equal++
	c.trackTxn(m.batch, both)
	c.keys.add(m, version{offset: m.offset, side: both}, both)
	return nil
}

// sameBatch ignores the leader epoch. The checksum stands for the other fields of the header.
func sameBatch(a, b recordbatch.Batch) bool {
	return a != nil && b != nil && a.BaseOffset() == b.BaseOffset() && a.CRC() == b.CRC() && bytes.Equal(a.Payload(), b.Payload())
}
