package records

import (
	"context"
	"slices"
	"time"

	"kserver/protocol/recordbatch"
)

// cursor reads one partition, forward or backward.
//
// It reads one piece (one fetch) at a time and reduces the piece to steps: a step for each matching
// record, and a step for each run of other records. So its memory use depends on the matches, not on
// the amount of data searched.
type cursor struct {
	topic     *topic
	partition int32
	back      bool
	want      *matcher
	until     time.Time // when the search stops

	// start (inclusive) and end (exclusive) are the partition's offset range.
	start, end int64
	// read is the offset where the next piece begins (or ends, when reading backward). place is the
	// corresponding offset for the next step; a later search resumes there.
	read, place int64
	steps       []step // in the direction of the search
	held        int    // the size limit of the buffered steps, in bytes; a single step may exceed it
	window      int64  // how many offsets to read at once when going back
}

// step is one matching record, or a run of records that do not match. It covers the offsets from first
// (inclusive) to end (exclusive).
type step struct {
	found           *Record // nil for a run without a match
	records         int64
	first, end      int64
	firstMs, lastMs int64 // the times of the first and last record
}

const firstWindow = 64

// done reports whether the partition has no more steps.
func (c *cursor) done() bool {
	if c.back {
		return len(c.steps) == 0 && c.read <= c.start
	}
	return len(c.steps) == 0 && c.read >= c.end
}

// late reports whether a piece must end early. A few bytes can decode to megabytes of text, so the
// size of a piece does not limit the time that matching takes.
func (c *cursor) late() bool { return c.want.selects() && !time.Now().Before(c.until) }

// next returns the timestamp of the next step.
func (c *cursor) next() int64 {
	if c.back {
		return c.steps[0].lastMs
	}
	return c.steps[0].firstMs
}

// take removes the next step.
func (c *cursor) take() step {
	s := c.steps[0]
	c.steps = c.steps[1:]
	switch {
	case len(c.steps) == 0:
		c.place = c.read
	case c.back:
		c.place = s.first
	default:
		c.place = s.end
	}
	return s
}

// fill reads until there is a step or the partition is done. It returns the totals of what it read.
func (c *cursor) fill(ctx context.Context) (piece, error) {
	var all piece
	for len(c.steps) == 0 && !c.done() {
		read := c.readForward
		if c.back {
			read = c.readBack
		}
		p, err := read(ctx)
		all.bytes += p.bytes
		all.skipped += p.skipped
		if err != nil {
			return all, err
		}
		if len(c.steps) == 0 {
			c.place = c.read
		}
	}
	return all, nil
}

// readForward reads the next piece.
func (c *cursor) readForward(ctx context.Context) (piece, error) {
	var steps steps
	p, err := c.topic.read(ctx, c.partition, c.read, func(b recordbatch.Batch, r *recordbatch.Record, offset int64) bool {
		if offset < c.read {
			return true
		}
		if offset >= c.end || steps.held >= c.held || len(steps.list) > 0 && c.late() {
			return false
		}
		steps.add(c.want, b, r, offset, c.partition)
		return true
	})
	if err != nil {
		return p, err
	}
	c.read, c.steps = min(p.next, c.end), steps.list
	return p, nil
}

// readBack reads the previous piece. Fetch only reads forward, so it starts some offsets earlier; the
// distance depends on the record size.
func (c *cursor) readBack(ctx context.Context) (piece, error) {
	var all piece
	var steps steps
	low := max(c.start, c.read-max(c.window, 1))
	unmatched := int64(-1) // the last offset for which there was no time
	for at := low; at < c.read; {
		p, err := c.topic.read(ctx, c.partition, at, func(b recordbatch.Batch, r *recordbatch.Record, offset int64) bool {
			if offset >= c.read {
				return false
			}
			if offset >= c.start && c.late() {
				unmatched = offset
			} else if offset >= c.start {
				low = min(low, offset) // the first batch may begin earlier
				steps.add(c.want, b, r, offset, c.partition)
				for steps.held > c.held && len(steps.list) > 1 {
					low = steps.dropFirst()
				}
			}
			return true
		})
		all.bytes += p.bytes
		all.skipped += p.skipped
		if err != nil {
			return all, err
		}
		at = p.next
		if all.bytes > 8*pieceBytes && at < c.read { // the records are larger than those before
			c.window = (at - low) / 2
			return all, nil
		}
	}
	if unmatched >= 0 {
		p, err := c.readLast(ctx, unmatched)
		all.bytes += p.bytes
		return all, err
	}
	if all.bytes < pieceBytes/2 {
		c.window = 4 * max(c.read-low, 1)
	}
	slices.Reverse(steps.list)
	c.read, c.steps = low, steps.list
	return all, nil
}

// readLast reads only the last record before c.read, which is at the offset last. It lets a late search
// make progress.
func (c *cursor) readLast(ctx context.Context, last int64) (piece, error) {
	var steps steps
	p, err := c.topic.read(ctx, c.partition, last, func(b recordbatch.Batch, r *recordbatch.Record, offset int64) bool {
		if offset == last {
			steps.add(c.want, b, r, offset, c.partition)
		}
		return offset <= last
	})
	if err == nil {
		c.read, c.steps = last, steps.list
	}
	return p, err
}

// steps gathers the steps of a piece in the order of their offsets.
type steps struct {
	list []step
	held int // bytes
}

func (s *steps) add(want *matcher, b recordbatch.Batch, r *recordbatch.Record, offset int64, partition int32) {
	ms := b.Timestamp(r)
	if !want.wants(r) {
		if last := len(s.list) - 1; last >= 0 && s.list[last].found == nil {
			s.list[last].records++
			s.list[last].end, s.list[last].lastMs = offset+1, ms
			return
		}
		s.list = append(s.list, step{records: 1, first: offset, end: offset + 1, firstMs: ms, lastMs: ms})
		return
	}
	found := newRecord(b, r, listedRecord)
	found.Partition, found.Offset, found.Time = partition, offset, time.UnixMilli(ms).UTC()
	s.held += found.memory()
	s.list = append(s.list, step{found: found, records: 1, first: offset, end: offset + 1, firstMs: ms, lastMs: ms})
}

// dropFirst removes the first step and returns where the next one begins.
func (s *steps) dropFirst() int64 {
	s.held -= s.list[0].found.memory()
	s.list = s.list[1:]
	return s.list[0].first
}
