package scrub

import (
	"errors"
	"io"
	"math"
	"sync/atomic"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/internal/place"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
	"kserver/internal/throttle"
	"kserver/pagecache"
	"kserver/protocol/recordbatch"
)

// checker verifies batches, on one goroutine.
type checker struct {
	*Scrubber
	throttle throttle.Throttle
	buf      []byte
	// keepCached leaves the pages that were read in the page cache, because a fetch may be about to send them.
	keepCached bool
	bytes      atomic.Uint64 // read so far
}

func (s *Scrubber) newChecker(bytesPerSecond float64) *checker {
	c := &checker{Scrubber: s}
	c.throttle.SetRate(bytesPerSecond)
	return c
}

// CheckLog verifies all segments of a log.
func (s *Scrubber) CheckLog(l *partlog.Log) {
	if l.Load() != nil {
		return
	}
	c, view := s.newChecker(math.MaxInt64), partlog.ViewOf(l)
	for _, seg := range view.SegmentList() {
		c.segment(view, seg)
	}
}

// CheckSegment verifies one segment of a loaded log.
func (s *Scrubber) CheckSegment(l *partlog.Log, seg *segment.Segment) {
	s.newChecker(math.MaxInt64).segment(partlog.ViewOf(l), seg)
}

// Check verifies about maxBytes of a log from offset on.
func (s *Scrubber) Check(log *partlog.Log, offset int64, maxBytes int) {
	l := partlog.ViewOf(log)
	if l.Load() != nil || l.Err() != nil || l.DirOffline() {
		return
	}
	truncations := l.Truncations()
	info, err := l.ReadUnchecked(offset, maxBytes)
	if r := info.Range; r != nil {
		defer r.Release()
		c := s.newChecker(math.MaxInt64)
		c.keepCached = true
		c.scan(l, partlog.SegmentOf(r), r.Offset(), r.Offset()+int64(r.Len()), min(offset, info.StartOffset), truncations)
	}
	seg := l.SegmentAt(offset)
	if seg != nil && partlog.SuggestsDamage(err) && l.Truncations() == truncations && s.cfg.Found(log, seg, offset, err) {
		s.logDamage(log, seg, offset, err)
	}
}

// segment verifies one segment up to its current size, and that no records are missing after it.
func (c *checker) segment(l partlog.View, seg *segment.Segment) {
	end := max(c.scan(l, seg, 0, math.MaxInt64, seg.Base, l.Truncations()), l.LogStartOffset())
	if end < seg.Bound() && !seg.Damaged() && !c.stopped() {
		c.Check(l.Log, end, 1) // a read tells lost records from compacted ones
	}
}

// scan verifies the batches of a segment that begin between two positions. The first batch starts at
// or after the offset expect. truncations is View.Truncations from before the positions were known.
// It returns the offset after the last valid batch.
func (c *checker) scan(l partlog.View, seg *segment.Segment, pos, end, expect, truncations int64) int64 {
	f, err := seg.Acquire()
	if err != nil {
		return expect // the segment was deleted, or has no file yet
	}
	defer seg.Release()
	size, bound := l.Extent(seg)
	var w ondisk.HeaderWalk
	w.Open(f, size, place.OnWorker)
	defer w.Close()
	var pages pagecache.Scan
	defer pages.Finish(f.Fd())
	// A base offset that is too high looks like a gap, and only the next batch exposes it. So a batch after a gap shares the blame.
	blamed, blamedOffset := pos, expect
	for pos < min(end, size) && !c.stopped() {
		if !c.keepCached {
			pages.MoveTo(f.Fd(), pos, size)
		}
		b, err := c.batch(f, seg, &w, pos, expect)
		if !c.keepCached { // otherwise a fetch has just loaded the bytes
			l.Home().Device.Share(b.Size)
		}
		if err == nil && b.LastOffset >= bound { // the checksum does not cover the base offset
			err = seg.OutOfOrderError(b)
		}
		if err == nil {
			blamed, blamedOffset = b.End(), b.LastOffset+1
			if b.BaseOffset > expect {
				blamed, blamedOffset = pos, expect
			}
			pos, expect = b.End(), b.LastOffset+1
			continue
		}
		if errors.Is(err, segment.ErrOutOfOrder) {
			pos, expect, b.BaseOffset = blamed, blamedOffset, blamedOffset
		}
		next := b.End()
		if b.Size == 0 || next > size { // the header is unusable, so the batch's end is unknown
			next = seg.NextIndexed(max(pos, b.Position), size)
		}
		if l.Truncations() != truncations {
			break
		}
		c.Report(l.Log, seg, segment.Span{From: pos, To: next}, expect, err)
		pos, expect = next, max(expect, b.BaseOffset)
		blamed, blamedOffset = pos, expect
	}
	return expect
}

// batch reads and validates the batch at pos. On error, b still describes the batch if its header
// could be parsed.
func (c *checker) batch(f vfs.File, seg *segment.Segment, w *ondisk.HeaderWalk, pos, expect int64) (b ondisk.BatchInfo, err error) {
	b, _, err = w.At(pos)
	if err != nil {
		return ondisk.BatchInfo{}, err
	}
	if err := seg.CheckOrder(b, expect); err != nil {
		return b, err
	}
	if int64(cap(c.buf)) < b.Size {
		if err := ondisk.CheckLength(f, pos, b.Size); err != nil {
			return b, err
		}
		c.buf = make([]byte, b.Size)
	}
	c.throttle.Wait(c.env.Clock, int(b.Size), c.stopping)
	c.bytes.Add(uint64(b.Size))
	for range 2 { // on failure, drop the cached pages and read again from disk
		batch := recordbatch.Batch(c.buf[:b.Size])
		if err = ondisk.ReadFull(f, batch, pos, place.OnWorker); err == nil {
			err = batch.CheckCRC()
		}
		if err == nil {
			return b, nil
		}
		if fd := f.Fd(); fd >= 0 {
			_ = pagecache.DropAround(fd, pos, b.Size) // a hint
		}
	}
	return b, err
}

// Report records, counts and logs a corrupt range, unless it is already known. offset is the
// first offset that it may hold.
func (s *Scrubber) Report(l *partlog.Log, seg *segment.Segment, r segment.Span, offset int64, err error) {
	if errors.Is(err, segment.ErrGone) || errors.Is(err, io.EOF) || !seg.AddDamage(r) {
		return
	}
	s.cfg.Found(l, seg, offset, err)
	s.logDamage(l, seg, offset, err, "position", r.From, "bytes", r.To-r.From)
}

// logDamage counts and logs a new finding.
func (s *Scrubber) logDamage(l *partlog.Log, seg *segment.Segment, offset int64, err error, attrs ...any) {
	s.damaged.Add(1)
	attrs = append([]any{"offset", offset, "file", seg.Path()}, attrs...)
	partlog.ViewOf(l).Logger().Error("damaged records", append(attrs, "err", err)...)
}
