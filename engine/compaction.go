package engine

import (
	"errors"
	"fmt"
	"io"
	"math"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/producer"
	"kserver/protocol/recordbatch"
)

// cleaner holds the buffers of one cleaner thread, which owns it.
type cleaner struct {
	offsets  offsetMap
	pending  []pendingKey // keys of the current batch that are not in offsets yet
	reader   batchReader
	retainer recordbatch.Retainer
	out      []byte // batches not written yet
}

// release frees the buffers.
func (w *cleaner) release() { *w = cleaner{} }

// cleaning compacts one log once. Kafka's Cleaner.
//
// First it fills the offset map with as many keys of the dirty range as fit; the cleaning covers the
// log up to the last mapped offset. Then it rewrites all segments that begin below that offset,
// merging small ones. It drops records that have a newer record with the same key, records of aborted
// transactions, and expired tombstones and markers that all replicas have. Each new segment replaces
// the old ones as soon as it is durable (see swapIn).
type cleaning struct {
	*cleaner
	logToClean
	c        *logCleaner
	cfg      LogConfig
	settings CleanerConfig
	now      int64 // time in ms, fixed for the whole cleaning
	segments []*segment.Segment
	end      int64 // the offset map has all keys from firstDirty up to this offset
	// lastOf is the last batch of each producer. Its header is kept even if its records are removed, to
	// preserve the producer's sequence number and epoch.
	lastOf map[int64]producer.LastBatch
	txns   cleanedTxns
	marks  recordMarks
	// held counts the expired tombstones and markers that stay because a replica may not have them.
	held int
	// firstMalformed is the lowest base offset of the malformed batches seen so far, if malformed is set.
	firstMalformed int64
	malformed      bool

	bytesWritten, recordsRead, recordsKept, invalid, decodedBatches uint64
}

// clean compacts a log returned by pick. Errors: errCleaningAborted, ErrCorrupt, ErrStorage and other
// I/O errors.
func (w *cleaner) clean(c *logCleaner, t logToClean) error {
	l := t.log
	g := &cleaning{cleaner: w, logToClean: t, c: c, cfg: l.Config(), settings: c.config(), now: l.nowMs()}
	for _, s := range l.segmentList() {
		if s.Base < t.upTo {
			g.segments = append(g.segments, s)
		}
	}
	if len(g.segments) == 0 {
		return fmt.Errorf("%w: retention deleted the segments first", errCleaningAborted)
	}
	if err := l.dir().syncRelaxed(false, l); err != nil { // a record may replace a durable one only if it is durable too
		return err
	}
	if err := l.saveEpochs(); err != nil {
		return err
	}
	defer g.count()
	began := c.m.cfg.Clock.Now()
	g.reader.begin(g.settings.bufferBytes(), g.step)
	if err := g.mapKeys(); err != nil {
		return err
	}
	if err := g.rewrite(); err != nil {
		return err
	}
	if err := l.dir().setCleaned(&t, g.end); err != nil {
		return err
	}
	c.noteHeld(l, g.held)
	g.retainer.Shrink(4 * g.settings.bufferBytes())
	c.m.logger.Info("compacted a log", "topic", l.tp.Topic, "partition", l.tp.Partition, "from", t.firstDirty, "to", g.end,
		"bytesRead", g.reader.allBytes, "bytesWritten", g.bytesWritten, "recordsRead", g.recordsRead, "recordsKept", g.recordsKept,
		"recordsWithoutKey", g.invalid, "mapUtilization", g.offsets.utilization(),
		"ms", c.m.cfg.Clock.Now().Sub(began).Milliseconds())
	return nil
}

// count adds this cleaning's statistics to the cleaner's counters.
func (g *cleaning) count() {
	s := &g.c.stats
	s.bytesRead.Add(uint64(g.reader.allBytes))
	s.bytesWritten.Add(g.bytesWritten)
	s.recordsRead.Add(g.recordsRead)
	s.recordsKept.Add(g.recordsKept)
	s.invalidRecords.Add(g.invalid)
	s.decodedBatches.Add(g.decodedBatches)
	s.hashedKeys.Add(g.offsets.hashed)
}

// step is called for every read or write of n bytes. It throttles I/O and checks for an abort.
func (g *cleaning) step(n int) error {
	if n > 0 {
		g.c.throttle.Wait(g.c.m.cfg.Clock, n, g.c.stopping)
		g.log.dir().committer.device.Share(int64(n))
	}
	return g.c.checkDone(&g.logToClean)
}

// noteMalformed reports a batch whose checksum is right, but whose records cannot be read. The
// cleaning keeps it as it is, and logs only the first one.
func (g *cleaning) noteMalformed(b recordbatch.Batch, err error) {
	if g.malformed {
		g.firstMalformed = min(g.firstMalformed, b.BaseOffset())
		return
	}
	g.malformed, g.firstMalformed = true, b.BaseOffset()
	g.c.m.logger.Warn("compaction keeps a batch whose records are malformed, and all later tombstones: "+
		"a producer sent it, and consumers may stop at it",
		"topic", g.log.tp.Topic, "partition", g.log.tp.Partition, "offset", b.BaseOffset(), "lastOffset", b.LastOffset(), "err", err)
}

// rewrite compacts the segments, one group at a time.
func (g *cleaning) rewrite() error {
	if g.end == g.firstDirty {
		return nil
	}
	n := segment.IndexOf(g.segments, g.end-1) + 1
	groups, err := groupSegments(g.segments[:n], g.upTo, &g.cfg)
	if err != nil {
		return err
	}
	g.lastOf = g.log.lastOfProducers()
	aborted, err := g.log.AbortedTxns(g.segments[0].Base, g.upTo)
	if err != nil {
		return err
	}
	g.txns.begin(aborted)
	for _, group := range groups {
		if err := g.rewriteGroup(group); err != nil {
			return err
		}
	}
	return nil
}

// groupSegments groups consecutive segments whose batches, indexes and relative offsets fit in one
// segment, like Kafka's Cleaner.groupSegmentsBySize. upTo is an upper bound for the last segment's
// end.
func groupSegments(segments []*segment.Segment, upTo int64, cfg *LogConfig) (groups [][]*segment.Segment, err error) {
	var bytes, offsetBytes, timeBytes int64
	for i, s := range segments {
		end := upTo
		if i+1 < len(segments) {
			end = segments[i+1].Base
		}
		offsets, times, err := s.IndexBytes()
		if err != nil {
			return nil, err
		}
		size := s.Size()
		bytes, offsetBytes, timeBytes = bytes+size, offsetBytes+offsets, timeBytes+times
		n := len(groups)
		if n > 0 && bytes <= int64(cfg.SegmentBytes) && max(offsetBytes, timeBytes) <= int64(cfg.SegmentIndexBytes) &&
			(size == 0 || end-1-groups[n-1][0].Base <= ondisk.MaxRelativeOffset) {
			groups[n-1] = append(groups[n-1], s)
			continue
		}
		groups = append(groups, []*segment.Segment{s})
		bytes, offsetBytes, timeBytes = size, offsets, times
	}
	return groups, nil
}

// rewriteGroup compacts neighbouring segments into one.
func (g *cleaning) rewriteGroup(group []*segment.Segment) error {
	out, err := g.newCleanedSegment(group[0].Base)
	if err != nil {
		return err
	}
	out.unchanged = len(group) == 1
	for _, s := range group {
		if err := g.rewriteSegment(s, out); err != nil {
			out.discard()
			return err
		}
	}
	if out.unchanged {
		out.discard()
		return nil
	}
	if err := out.finish(group[len(group)-1], g.reader.mostlyCold()); err != nil {
		out.discard()
		return err
	}
	return g.log.swapIn(out, group, g.aborts)
}

// rewriteSegment copies the retained batches of a segment to out. While out is unchanged, it writes
// nothing, so a segment that loses no record is only read.
func (g *cleaning) rewriteSegment(s *segment.Segment, out *cleanedSegment) error {
	f, err := s.Acquire()
	if err != nil {
		return err
	}
	defer s.Release()
	g.reader.open(s, f, 0)
	defer g.reader.close()
	for {
		b, err := g.reader.next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		if err := g.step(0); err != nil {
			return err
		}
		left, aborted := g.retain(b)
		if aborted != nil {
			out.aborted = append(out.aborted, *aborted)
		}
		if out.unchanged && len(left) > 0 && &left[0] == &b[0] {
			continue
		}
		if out.unchanged {
			out.unchanged = false
			if b, err = g.copyEarlierBatches(out); err != nil {
				return err
			}
		}
		if left == nil {
			out.tail = append(out.tail[:0], b[:recordbatch.HeaderSize]...)
			continue
		}
		out.tail = out.tail[:0]
		if err := out.add(left); err != nil {
			return err
		}
	}
}

// copyEarlierBatches copies the batches before the reader's current one to out. That overwrites the
// reader's buffer, so it returns the current batch again.
func (g *cleaning) copyEarlierBatches(out *cleanedSegment) (recordbatch.Batch, error) {
	current := g.reader.at
	g.reader.rewind()
	for {
		b, err := g.reader.next()
		if err != nil || g.reader.at >= current {
			return b, err
		}
		if err := out.add(b); err != nil {
			return nil, err
		}
	}
}

// retain returns what remains of a batch after compaction, or nil. aborted is the transaction that a
// retained abort marker ends. It follows Kafka's LogCleanerFilter, and KIP-534 for tombstones and
// markers.
func (g *cleaning) retain(b recordbatch.Batch) (left recordbatch.Batch, aborted *index.AbortedTxn) {
	g.recordsRead += uint64(b.Count())
	o := recordbatch.RetainOptions{DeleteHorizon: g.horizon()}
	var discard bool
	if b.IsControl() {
		aborted, o.Marker = g.txns.markerRead(b)
		discard = o.Marker && b.HasDeleteHorizon() && b.BaseTimestamp() <= g.now && (b.Count() == 0 || g.mayRemove())
	} else {
		discard = g.txns.batchRead(b)
	}
	kept := 0
	if !discard {
		left, kept = g.retainRecords(b, o)
	}
	g.recordsKept += uint64(kept)
	if kept == 0 && (g.isLastOfProducer(b) || g.isLastOfEpoch(b)) {
		if b.Count() == 0 {
			return b, aborted
		}
		return b.Empty(), aborted
	}
	return left, aborted
}

// isLastOfEpoch reports whether a later leader epoch starts right after b; see leaderEpochs.
func (g *cleaning) isLastOfEpoch(b recordbatch.Batch) bool {
	return g.log.epochs.at(b.NextOffset()) > g.log.epochs.at(b.LastOffset())
}

// retainRecords returns the records of b that remain, or nil, and their number. It decodes b only if
// the marks do not decide. It returns a malformed batch as it is: dropping it could lose records that
// some consumer can read.
func (g *cleaning) retainRecords(b recordbatch.Batch, o recordbatch.RetainOptions) (left recordbatch.Batch, kept int) {
	m, first, last, count := &g.marks, b.BaseOffset(), b.LastOffset(), int(b.Count())
	if m.covers(first, last) && !b.IsControl() {
		switch superseded := m.count(m.superseded, first, last); {
		case superseded == count:
			return nil, 0
		case superseded == 0 && m.count(m.special, first, last) == 0:
			return b, count
		}
	}
	g.decodedBatches++
	left, kept, err := g.retainer.Retain(b, o, func(r *recordbatch.Record) bool { return g.keep(b, r) })
	if err != nil {
		g.noteMalformed(b, err)
		return b, count
	}
	return left, kept
}

// horizon returns the delete horizon, in ms, for tombstones that this cleaning sees for the first
// time.
func (g *cleaning) horizon() int64 {
	if g.cfg.DeleteRetentionMs > math.MaxInt64-g.now {
		return math.MaxInt64
	}
	return g.now + g.cfg.DeleteRetentionMs
}

func (g *cleaning) isLastOfProducer(b recordbatch.Batch) bool {
	if !b.HasProducerID() {
		return false
	}
	last, ok := g.lastOf[b.ProducerID()]
	if last.Offset >= 0 {
		return ok && last.Offset == b.LastOffset()
	}
	return ok && b.IsControl() && last.Epoch == b.ProducerEpoch()
}

// keep reports whether compaction retains a record.
func (g *cleaning) keep(b recordbatch.Batch, r *recordbatch.Record) bool {
	offset := b.BaseOffset() + int64(r.OffsetDelta)
	switch {
	case b.IsControl(), offset >= g.end:
		return true
	case r.Key == nil:
		g.invalid++
		return false
	case g.superseded(b, r.Key, offset):
		return false
	case g.malformed && g.firstMalformed < b.BaseOffset():
		return true // a tombstone may delete a record that consumers can read in the malformed batch
	}
	return r.Value != nil || !b.HasDeleteHorizon() || g.now < b.BaseTimestamp() || !g.mayRemove()
}

// superseded reports whether the offset map has a newer record with the same key. The marks apply only
// if they cover all of b: a record of another batch may have a false offset that they do cover.
func (g *cleaning) superseded(b recordbatch.Batch, key []byte, offset int64) bool {
	if m := &g.marks; m.covers(b.BaseOffset(), b.LastOffset()) && m.covers(offset, offset) {
		return m.count(m.superseded, offset, offset) > 0
	}
	return offset < g.offsets.get(key)
}

// mayRemove reports whether an expired tombstone or marker may be removed. Once one is kept, all later
// ones are kept too.
func (g *cleaning) mayRemove() bool {
	if g.held == 0 && g.log.fullyReplicated() {
		return true
	}
	g.held++
	return false
}

// cleanedWriteError handles a write error during compaction. See logDir.writeFailed.
func (l *Log) cleanedWriteError(err error) error {
	switch {
	case err == nil, errors.Is(err, errCleaningAborted), errors.Is(err, ErrStorage):
		return err
	case errors.Is(l.Err(), ErrLogClosed): // its directory has been renamed
		return fmt.Errorf("%w: %w", errCleaningAborted, l.Err())
	}
	return l.dir().writeFailed(fmt.Errorf("compaction of %s: %w", l.tp, err))
}
