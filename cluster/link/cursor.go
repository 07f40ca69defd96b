package link

import (
	"cmp"
	"errors"
	"fmt"
	"math"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/internal/planted"
	"kserver/protocol/recordbatch"
)

// cursor decides what an uninterrupted series of fetches appends to a mirror. Its methods block on the disk. This file has the phases,
// and cursor_gaps.go the offsets for which the source has no record. The scripts in testdata/cursor show both.
type cursor struct {
	log *replica.Mirror
	terms
	findings

	// next is the first offset that is still to be copied.
	next int64
	// first is the offset at which this cursor has begun a new copy or ended a skip, or 0. Its batch may have earlier records.
	first int64
	// last is the header of the mirror's last batch, until the source's has been compared with it.
	last recordbatch.Batch
	// rebuilds means that the source has sent the mirror's last record in a batch with other boundaries.
	rebuilds bool
	gaps
}

// terms is what the fetcher tells a cursor.
type terms struct {
	// start and end are the offsets of the source.
	start, end int64
	// compacted means that the source compacts the topic.
	compacted bool
	// safeUntilMs is the time until which the source has all tombstones and markers that the mirror lacks.
	safeUntilMs int64
	// gapless means that no gap is accepted, because a follower sends the batches.
	gapless bool
	// skipDeleted lets the mirror pass what the source no longer has.
	skipDeleted bool
	// firstCopy means that the partition has never caught up.
	firstCopy bool
	// stored is the history in the metadata. The cursor passes a late compaction, or skips in a first copy, only when that says so
	// too. Otherwise a crash or an election would leave the omission unnamed.
	stored metadata.MirrorHistory
}

// findings is what a cursor tells its partition, which keeps it for the next cursor.
type findings struct {
	// unverified means that the cursor has continued without proof since its last report.
	unverified bool
	// late means that it has met a compaction after safeUntilMs since then.
	late bool
	// wasShort means that the source has ended before the mirror since the last comparison, so only a certain match counts.
	wasShort bool
	// firstEnd and overtakenAt are as in metadata.MirrorHistory.
	firstEnd, overtakenAt int64
}

// phase says what the next response is for. seek begins in any but proving.
//
//	comparing ──compareLast──> copying <──skipTo── skipping
//	                            │   ^
//	                     doubtGap   proveTxn
//	                            v   │
//	                           proving
type phase int8

const (
	comparing phase = iota // the source must send the mirror's last batch again
	proving                // it must send the first batch of each open transaction, before a gap is accepted
	skipping               // the records between the mirror's end and next are left out
	copying
)

func (p phase) String() string { return [...]string{"comparing", "proving", "skipping", "copying"}[p] }

// phase reads the log end offset, so seek must have opened the log.
func (c *cursor) phase() phase {
	switch {
	case c.last != nil:
		return comparing
	case len(c.unproven) > 0:
		return proving
	case c.next > c.log.Log().LogEndOffset():
		return skipping
	}
	return copying
}

// offset returns the offset to fetch.
func (c *cursor) offset() int64 {
	switch c.phase() {
	case comparing:
		return c.next - 1
	case proving:
		return max(c.unproven[0].CurrentTxnStartOffset, c.start)
	}
	return c.next
}

// seek finds where to continue. An empty mirror begins at the offset first.
func (c *cursor) seek(first int64) (err error) {
	if err := c.log.Open(); err != nil {
		return err
	}
	own := c.log.Log().LogEndOffset()
	if own == 0 {
		c.firstEnd = c.end
	}
	c.next = max(own, c.start)
	switch {
	case c.log.HighWatermark() < own:
		return errUnreplicated
	case own == 0 && first >= c.start:
		c.start, c.next, c.first = first, first, first
	case c.end < own:
		c.wasShort = true
		return stopf("the source ends at offset %d and the mirror at %d, so it has lost records or was created again"+copyAgain, c.end, own)
	case c.start > own:
		return c.admitDeletion(own)
	case c.start < own && !planted.Is(planted.MirrorTrustsSource):
		c.last, err = c.log.LastBatch(recordbatch.HeaderSize)
		c.unverified = c.last == nil && c.log.Log().LogStartOffset() < own // local compaction has removed it
	}
	return err
}

// take handles a response. It appends the batches up to the first that it cannot accept.
func (c *cursor) take(g *replica.AppendGroup, batches []byte, nowMs int64) error {
	first, rest, err := c.parse(batches)
	if first == nil {
		return err
	}
	c.withheld = sighting{}
	switch c.phase() {
	case comparing:
		if err := c.compareLast(first); err != nil {
			return err
		}
		if first.NextOffset() == c.next {
			batches = rest
		}
		return c.take(g, batches, nowMs)
	case proving:
		return c.proveTxn(first)
	case skipping:
		if err := c.skipTo(g, min(c.next, first.BaseOffset())); err != nil {
			return err
		}
	}
	if first.BaseOffset() < c.next {
		return c.takeTail(g, first, rest, nowMs)
	}
	switch err := c.admit(first, c.next, nowMs); {
	case errors.Is(err, errGap):
		c.doubtGap()
		return nil
	case err != nil:
		return err
	}
	next := first.NextOffset()
	for b, after, _ := c.parse(rest); b != nil; b, after, _ = c.parse(after) { // the next fetch meets the error again
		if c.admit(b, next, nowMs) != nil || b.LastOffset()-first.BaseOffset() > math.MaxInt32 { // one segment takes an append
			break
		}
		next, rest = b.NextOffset(), after
	}
	return c.append(g, batches[:len(batches)-len(rest)], next)
}

// compareLast compares the mirror's last batch with the source's response for its last offset.
func (c *cursor) compareLast(theirs recordbatch.Batch) error {
	equal, certain := same(c.last, theirs)
	if !equal {
		if err := c.compareRecords(theirs); err != nil {
			return err
		}
		equal, certain = c.rebuilds, !c.wasShort // a producer may have sent that one record again
	}
	c.unverified = !certain
	if !equal || (!certain && c.wasShort) {
		return finalf("the source has other records at offset %d, so it has lost records or was created again", c.next-1)
	}
	c.last = nil
	return nil
}

// compareRecords sets rebuilds. The mirror's last batch must be committed.
func (c *cursor) compareRecords(theirs recordbatch.Batch) error {
	own, err := c.log.LastBatch(math.MaxInt32)
	c.rebuilds = err == nil && own != nil && sameRecords(own, theirs)
	return err
}

// takeTail is take for a response that begins with records which the mirror has.
func (c *cursor) takeTail(g *replica.AppendGroup, first recordbatch.Batch, rest []byte, nowMs int64) error {
	if !c.rebuilds {
		if c.log.HighWatermark() < c.next { // the next fetch gets the batch again
			return nil
		}
		if err := c.compareRecords(first); err != nil || !c.rebuilds {
			return cmp.Or(err, errMisplaced(first, c.next))
		}
	}
	tail, err := first.Tail(c.next)
	if err != nil {
		return errCorrupt(c.next, err)
	}
	if err := c.admit(tail, c.next, nowMs); err != nil {
		return err
	}
	if err := c.append(g, tail, tail.NextOffset()); err != nil {
		return err
	}
	return c.take(g, rest, nowMs)
}

func (c *cursor) append(g *replica.AppendGroup, batches []byte, next int64) error {
	err := c.log.Copy(g, batches)
	if err == nil {
		c.next = next
	}
	return err
}

// parse returns the first batch, or nil if there is no whole one.
func (c *cursor) parse(batches []byte) (b recordbatch.Batch, rest []byte, err error) {
	const magicAt = 16
	b, rest, err = recordbatch.Next(batches)
	switch {
	case errors.Is(err, recordbatch.ErrTruncated):
		return nil, nil, nil
	case errors.Is(err, recordbatch.ErrMagic) && batches[magicAt] < recordbatch.Magic:
		return nil, nil, stopf("offset %d has a record format from before Kafka 0.11: "+
			"set a later start with kserver link alter --start-time, and delete the local topic", c.offset())
	case err != nil:
	case b.BaseOffset() < 0 || b.BaseOffset() > maxOffset || b.LastOffsetDelta() < 0 || b.LastOffset() < c.offset():
		err = fmt.Errorf("it has the offsets %d to %d", b.BaseOffset(), b.LastOffset())
	case b.IsControl() && b.Codec() != recordbatch.CodecNone:
		err = errors.New("it is a compressed control batch")
	default:
		err = b.CheckCRC()
	}
	if err != nil {
		return nil, nil, errCorrupt(c.offset(), err)
	}
	return b, rest, nil
}

func errCorrupt(offset int64, cause error) error {
	return stopf("the source sends a corrupt batch for offset %d: %v", offset, cause)
}

func errMisplaced(b recordbatch.Batch, next int64) error {
	return stopf("the source sends a batch at offset %d instead of %d", b.BaseOffset(), next)
}

// followStart applies the source's start, once the source is known to have the same log.
func (c *cursor) followStart() error {
	start := c.start
	if c.phase() == comparing || start <= c.log.Log().LogStartOffset() || start > c.next {
		return nil
	}
	if protected := c.log.CheckTrim() != nil; protected {
		c.log.Log().SetSourceStart(start) // the records go when they are also past the mirror's own retention
		start = c.first
	}
	if start <= c.log.Log().LogStartOffset() {
		return nil
	}
	return c.log.FollowStart(start)
}
