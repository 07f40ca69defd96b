package link

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/engine/producer"
	"kserver/internal/planted"
	"kserver/protocol/recordbatch"
)

const (
	// firstCopyGrace is how long a first copy may take whatever delete.retention.ms says. Otherwise a topic whose
	// tombstones live too briefly for any consumer could never be copied.
	firstCopyGrace = 10 * time.Second
	// maxSilence is how long the source may send nothing for offsets below its end.
	maxSilence = 10 * time.Second
)

// cursor decides what an uninterrupted series of fetches appends to a mirror. Its methods block on the disk.
type cursor struct {
	log *replica.Mirror
	// next is the first offset that is still to be copied. It is past the log end while the records before it are being skipped.
	next int64
	// last is the header of the mirror's last batch, until the source's has been compared with it.
	last recordbatch.Batch
	// unverified means that the cursor has continued without proof since its last report.
	unverified bool
	// late means that it has met a compaction after safeUntilMs since then.
	late bool
	// stored is the history in the metadata. The cursor passes a late compaction, or skips in a first copy, only when that says so
	// too. Otherwise a crash or an election would leave the omission unnamed.
	stored metadata.MirrorHistory
	// rebuilds means that the source has sent the mirror's last record in a batch with other boundaries.
	rebuilds bool
	// wasShort means that the source has ended before the mirror since the last comparison, so only a certain match counts.
	wasShort bool
	// start and end are the offsets of the source.
	start, end int64
	// first is the offset at which this cursor has begun a new copy or ended a skip, or 0. Its batch may have earlier records.
	first     int64
	compacted bool
	// sparse means that gaps are accepted without compaction. doubted is the offset after the last that was missing once.
	sparse  bool
	doubted int64
	// unproven holds the open transactions whose first batch must still be found at the source before a gap is accepted.
	unproven []producer.Info
	// gapless means that no gap is accepted, because a follower sends the batches.
	gapless bool
	// safeUntilMs is the time until which the source has all tombstones and markers that the mirror lacks.
	safeUntilMs int64
	// withheld is the source's end when it began to send nothing although it has more.
	withheld sighting
	// skipDeleted lets the mirror pass what the source no longer has.
	skipDeleted bool
	// firstCopy means that the partition has never caught up. firstEnd and overtakenAt are as in metadata.MirrorHistory.
	firstCopy             bool
	firstEnd, overtakenAt int64
}

// offset returns the offset to fetch.
func (c *cursor) offset() int64 {
	switch {
	case c.last != nil:
		return c.next - 1
	case len(c.unproven) > 0:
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
	switch c.next = max(own, c.start); {
	case c.log.HighWatermark() < own:
		return errUnreplicated
	case own == 0 && first >= c.start:
		c.start, c.next, c.first = first, first, first
	case c.end < own:
		c.wasShort = true
		return stopf("the source ends at offset %d and the mirror at %d, so it has lost records or was created again"+copyAgain, c.end, own)
	case c.start > own && c.firstCopy && c.log.CheckTrim() == nil: // a link that was created now would begin there too
		if c.overtakenAt = c.start; c.stored.OvertakenAt == 0 && !c.skipDeleted {
			return errOvertaken
		}
	case c.start > own && !c.skipDeleted:
		return stopf("the source has deleted offsets %d to %d before they were copied"+skipAdvice, own, c.start-1)
	case c.start < own && !planted.Is(planted.MirrorTrustsSource):
		c.last, err = c.log.LastBatch(recordbatch.HeaderSize)
		c.unverified = c.last == nil && c.log.Log().LogStartOffset() < own // local compaction has removed it
	}
	return err
}

// take appends the batches of a response, up to the first that it cannot accept.
func (c *cursor) take(g *replica.AppendGroup, batches []byte, nowMs int64) error {
	first, rest, err := c.parse(batches)
	if first == nil {
		return err
	}
	if c.withheld = (sighting{}); c.last != nil {
		if err := c.compareLast(first); err != nil {
			return err
		}
		if first.NextOffset() == c.next {
			batches = rest
		}
		return c.take(g, batches, nowMs)
	}
	if len(c.unproven) > 0 {
		return c.proveTxn(first)
	}
	if err := c.skipTo(g, min(c.next, first.BaseOffset())); err != nil {
		return err
	}
	if first.BaseOffset() < c.next {
		return c.takeTail(g, first, rest, nowMs)
	}
	if err := c.admit(first, c.next, nowMs); errors.Is(err, errGap) {
		c.doubtGap()
		return nil
	} else if err != nil {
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
	if c.unverified = !certain; !equal || (!certain && c.wasShort) {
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

// admit says why b cannot follow a log that ends at next.
func (c *cursor) admit(b recordbatch.Batch, next, nowMs int64) error {
	switch gap := b.BaseOffset() > next; {
	case b.BaseOffset() < next || gap && b.BaseOffset() >= c.end: // the checksum does not cover the offset
		return errMisplaced(b, next)
	case gap && c.gapless:
		return errFollowerGap
	case gap && !c.compacted && !c.sparse:
		return errGap
	case (gap || thinned(b)) && (c.compacted || c.sparse):
		beginsTxn := b.BaseOffset() == next+1 && b.IsTransactional() && !thinned(b)
		c.unverified = c.unverified || !(c.compacted || beginsTxn)
		return c.admitCompaction(next, nowMs)
	}
	return nil
}

const needsUpgrade = ", for which all nodes must be upgraded"

var (
	errGap       = errors.New("a topic that is not compacted has a gap")
	errLate      = errors.New("its first copy has outlasted delete.retention.ms: it waits to be marked as unverified" + needsUpgrade)
	errOvertaken = errors.New("the source's retention has overtaken its first copy: it waits for that to be noted" + needsUpgrade)
)

// doubtGap handles errGap at the start of a response. If the next one repeats it, the topic was compacted once, or the source is
// Redpanda, which begins each transaction with an offset that it never sends. Compaction removes a marker only after all records
// of its transaction, so the gap ends no transaction whose first batch is still there.
func (c *cursor) doubtGap() {
	if c.sparse, c.doubted = c.doubted == c.next+1, c.next+1; c.sparse && !c.skipDeleted {
		c.unproven = c.log.Log().OpenTxns()
	}
}

// proveTxn takes the source's response for the first offset of an open transaction.
func (c *cursor) proveTxn(b recordbatch.Batch) error {
	if b.BaseOffset() > c.offset() || b.Count() == 0 || b.ProducerID() != c.unproven[0].ProducerID {
		return stopf("the source leaves out offset %d, which may end an open transaction"+skipAdvice, c.next)
	}
	c.unproven = c.unproven[1:]
	return nil
}

func (c *cursor) admitCompaction(offset, nowMs int64) error {
	if nowMs <= c.safeUntilMs || planted.Is(planted.MirrorMissesTombstones) {
		return nil
	}
	// A tombstone goes in a later compaction than the records that it deletes, and that rarely begins without new records.
	if c.end == c.firstEnd {
		if c.late = true; !c.stored.MayReviveKeys() {
			return errLate
		}
		return nil
	}
	return finalf("the mirror was behind for longer than delete.retention.ms, and the source has compacted offset %d, "+
		"so deleted keys could survive", offset)
}

// skipTo completes a skip at the start of a batch. The markers of open transactions may be among the skipped records, so
// it removes the older records, as the source has, and resets the producers.
func (c *cursor) skipTo(g *replica.AppendGroup, offset int64) error {
	own := c.log.Log().LogEndOffset()
	if offset <= own {
		c.next = own
		return nil
	}
	if err := c.log.CheckTrim(); err != nil && own > c.log.Log().LogStartOffset() {
		return fmt.Errorf("cannot skip to offset %d: %w", offset, err)
	}
	if err := c.log.FollowStart(own); err != nil {
		return err
	}
	c.first = c.next // even a protected mirror must start after the reset, which clients cannot all read
	return c.append(g, recordbatch.NewProducerReset(offset-1), offset)
}

// idle handles a response without records for this partition. If it had records of others, it may only have lacked the space.
// Even empty responses prove no gap, because a busy source sends them too, so only an operator can let a mirror pass. Kafka and
// kserver need no such help: compaction leaves a batch at their end.
func (c *cursor) idle(g *replica.AppendGroup, empty bool, nowMs int64) error {
	const silent = "the source ends at offset %d, but sends nothing for offset %d"
	switch {
	case c.offset() >= c.end:
		return c.skipTo(g, c.next)
	case c.withheld.ms == 0:
		c.withheld = sighting{c.end, nowMs}
		return nil
	case !empty || nowMs < inMs(c.withheld.ms, maxSilence):
		return nil
	case !c.compacted:
		return fmt.Errorf(silent, c.end, c.offset())
	case !c.skipDeleted:
		return fmt.Errorf(silent+": if compaction has removed the rest, use kserver link alter --skip-deleted", c.end, c.offset())
	}
	end := c.withheld.end
	if c.last, c.unverified, c.withheld = nil, true, (sighting{}); end <= c.next {
		return nil
	}
	if err := cmp.Or(c.skipTo(g, c.next), c.admitCompaction(c.next, nowMs)); err != nil {
		return err
	}
	return c.append(g, recordbatch.NewPlaceholder(end-1), end)
}

// followStart applies the source's start, once the source is known to have the same log.
func (c *cursor) followStart() error {
	start := c.start
	if c.last != nil || start <= c.log.Log().LogStartOffset() || start > c.next {
		return nil
	}
	if protected := c.log.CheckTrim() != nil; protected {
		c.log.Log().SetSourceStart(start) // the records go when they are also past the mirror's own retention
		if start = c.first; start <= c.log.Log().LogStartOffset() {
			return nil
		}
	}
	return c.log.FollowStart(start)
}

// tombstoneLife returns delete.retention.ms in milliseconds, or Kafka's default.
func tombstoneLife(settings map[string]string) int64 {
	ms, err := strconv.ParseInt(settings["delete.retention.ms"], 10, 64)
	if err != nil {
		return (24 * time.Hour).Milliseconds()
	}
	return min(ms, math.MaxInt64/2)
}
