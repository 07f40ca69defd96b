package link

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"kserver/cluster/replica"
	"kserver/engine/producer"
	"kserver/internal/planted"
	"kserver/protocol/recordbatch"
)

// The source may have no record for an offset because it has deleted or compacted it, or because it has lost it or is too busy.
// This file decides which of those offsets a cursor passes.

const (
	// firstCopyGrace is how long a first copy may take whatever delete.retention.ms says. Otherwise a topic whose
	// tombstones live too briefly for any consumer could never be copied.
	firstCopyGrace = 10 * time.Second
	// maxSilence is how long the source may send nothing for offsets below its end.
	maxSilence = 10 * time.Second
)

// gaps is what a cursor has learned about the offsets that the source leaves out.
type gaps struct {
	// doubted is the offset after the last that was missing once.
	doubted int64
	// sparse means that a second response has repeated a gap, so gaps are accepted without compaction.
	sparse bool
	// unproven holds the open transactions whose first batch must still be found at the source before a gap is accepted.
	unproven []producer.Info
	// withheld is the source's end when it began to send nothing although it has more.
	withheld sighting
}

var (
	errGap       = errors.New("a topic that is not compacted has a gap")
	errLate      = errors.New("its first copy has outlasted delete.retention.ms: it waits to be marked as unverified")
	errOvertaken = errors.New("the source's retention has overtaken its first copy: it waits for that to be noted")
)

// admitDeletion says why the mirror, which ends at own, cannot skip to the source's start.
func (c *cursor) admitDeletion(own int64) error {
	mayBeginLater := c.firstCopy && c.log.CheckTrim() == nil // as a link that was created now would
	if mayBeginLater {
		c.overtakenAt = c.start
	}
	switch {
	case c.skipDeleted:
		return nil
	case !mayBeginLater:
		return stopf("the source has deleted offsets %d to %d before they were copied"+skipAdvice, own, c.start-1)
	case c.stored.OvertakenAt == 0:
		return errOvertaken
	}
	return nil
}

// admit says why b cannot follow a log that ends at next.
func (c *cursor) admit(b recordbatch.Batch, next, nowMs int64) error {
	gap, expectsGaps := b.BaseOffset() > next, c.compacted || c.sparse
	misplaced := b.BaseOffset() < next || (gap && b.BaseOffset() >= c.end) // the checksum does not cover the offset
	switch {
	case misplaced:
		return errMisplaced(b, next)
	case gap && c.gapless:
		return errFollowerGap
	case gap && !expectsGaps:
		return errGap
	case !expectsGaps, !gap && !b.Thinned():
		return nil
	}
	beginsTxn := b.BaseOffset() == next+1 && b.IsTransactional() && !b.Thinned()
	if !c.compacted && !beginsTxn {
		c.unverified = true
	}
	return c.admitCompaction(next, nowMs)
}

// doubtGap handles errGap at the start of a response. If the next one repeats it, the topic was compacted once, or the source is
// Redpanda, which begins each transaction with an offset that it never sends. Compaction removes a marker only after all records
// of its transaction, so the gap ends no transaction whose first batch is still there.
func (c *cursor) doubtGap() {
	c.sparse = c.doubted == c.next+1
	c.doubted = c.next + 1
	if c.sparse && !c.skipDeleted {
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

// admitCompaction says why the mirror cannot pass an offset that the source has compacted.
func (c *cursor) admitCompaction(offset, nowMs int64) error {
	if nowMs <= c.safeUntilMs || planted.Is(planted.MirrorMissesTombstones) {
		return nil
	}
	// A tombstone goes in a later compaction than the records that it deletes, and that rarely begins without new records.
	if c.end != c.firstEnd {
		return finalf("the mirror was behind for longer than delete.retention.ms, and the source has compacted offset %d, "+
			"so deleted keys could survive", offset)
	}
	c.late = true
	if !c.stored.MayReviveKeys() {
		return errLate
	}
	return nil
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
	c.last, c.unverified, c.withheld = nil, true, sighting{}
	if end <= c.next {
		return nil
	}
	if err := cmp.Or(c.skipTo(g, c.next), c.admitCompaction(c.next, nowMs)); err != nil {
		return err
	}
	return c.append(g, recordbatch.NewPlaceholder(end-1), end)
}

// tombstoneLife returns delete.retention.ms in milliseconds, or Kafka's default.
func tombstoneLife(settings map[string]string) int64 {
	ms, err := strconv.ParseInt(settings["delete.retention.ms"], 10, 64)
	if err != nil {
		return (24 * time.Hour).Milliseconds()
	}
	return min(ms, math.MaxInt64/2)
}
