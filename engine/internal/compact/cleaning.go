package compact

import (
	"io"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/producer"
	"kserver/protocol/recordbatch"
)

// cleaning is the state of a running Job.
type cleaning struct {
	*Compactor
	Job
	Result
	// lastOf is the last batch of each producer. Its header is kept even if its records are removed, to
	// preserve the producer's sequence number and epoch.
	lastOf map[int64]producer.LastBatch
	txns   cleanedTxns
	marks  recordMarks
	// firstMalformed is the lowest base offset of the malformed batches seen so far, if malformed is set.
	firstMalformed int64
	malformed      bool
}

// noteMalformed reports a batch whose checksum is right, but whose records cannot be read. The
// cleaning keeps it as it is, and logs only the first one.
func (g *cleaning) noteMalformed(b recordbatch.Batch, err error) {
	if g.malformed {
		g.firstMalformed = min(g.firstMalformed, b.BaseOffset())
		return
	}
	g.malformed, g.firstMalformed = true, b.BaseOffset()
	g.Logger.Warn("compaction keeps a batch whose records are malformed, and all later tombstones: "+
		"a producer sent it, and consumers may stop at it",
		"offset", b.BaseOffset(), "lastOffset", b.LastOffset(), "err", err)
}

// rewrite compacts the segments, one group at a time.
func (g *cleaning) rewrite() error {
	n := segment.IndexOf(g.Segments, g.End-1) + 1
	groups, err := groupSegments(g.Segments[:n], g.UpTo, &g.Job)
	if err != nil {
		return err
	}
	g.lastOf = g.Owner.LastBatches()
	aborted, err := g.Owner.AbortedTxns(g.Segments[0].Base, g.UpTo)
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
func groupSegments(segments []*segment.Segment, upTo int64, job *Job) (groups [][]*segment.Segment, err error) {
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
		if n > 0 && bytes <= int64(job.SegmentBytes) && max(offsetBytes, timeBytes) <= int64(job.SegmentIndexBytes) &&
			(size == 0 || ondisk.FitsSegment(groups[n-1][0].Base, end-1)) {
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
			out.DiscardCleaned()
			return err
		}
	}
	if out.unchanged {
		out.DiscardCleaned()
		return nil
	}
	if err := out.finish(group[len(group)-1], g.reader.mostlyCold()); err != nil {
		out.DiscardCleaned()
		return err
	}
	return g.Owner.Swap(out.Segment, group)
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
		if err := g.Owner.Step(0); err != nil {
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
