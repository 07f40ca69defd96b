package records

import (
	"context"
	"slices"
	"time"

	"kserver/protocol/recordbatch"
)

// cursor goes through one partition, on or back.
//
// It reads a piece at a time and keeps of it what may be shown: a step for each record that is wanted, and one for all between two
// of them. So its memory depends on what is found, not on what is searched.
type cursor struct {
	topic     *topic
	partition int32
	back      bool
	want      matcher
	// rank orders partitions: those with a higher one are searched after all with a lower one.
	rank int

	// start and end bound the partition: offsets from start to before end.
	start, end int64
	// read is where the next piece begins or, going back, ends. place is the same for steps: a later search begins at it.
	read, place int64
	steps       []step // in the direction of the search
	held        int    // bytes that steps may hold; a single one may hold more
	window      int64  // how many offsets to read at once when going back
}

// step is a record that is wanted, or a number of records that are not. It covers the offsets from first to before behind.
type step struct {
	found             *Record // nil: none of them is wanted
	records           int64
	first, behind     int64
	firstMs, behindMs int64 // the times of the first and last record
}

const firstWindow = 64

// done reports whether the partition has no more steps.
func (c *cursor) done() bool {
	if c.back {
		return len(c.steps) == 0 && c.read <= c.start
	}
	return len(c.steps) == 0 && c.read >= c.end
}

// next is the time of the next step.
func (c *cursor) next() int64 {
	if c.back {
		return c.steps[0].behindMs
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
		c.place = s.behind
	}
	return s
}

// fill reads until there is a step, or the partition is done. It returns the sum of what it has read.
func (c *cursor) fill(ctx context.Context) (piece, error) {
	var all piece
	for len(c.steps) == 0 && !c.done() {
		read := c.readOn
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

// readOn reads one piece behind the last one.
func (c *cursor) readOn(ctx context.Context) (piece, error) {
	var steps steps
	p, err := c.topic.read(ctx, c.partition, c.read, func(b recordbatch.Batch, r *recordbatch.Record, offset int64) bool {
		if offset < c.read {
			return true
		}
		if offset >= c.end || steps.held >= c.held {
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

// readBack reads the offsets before the last ones. Records can only be read on, so it begins some offsets earlier, how many the
// size of the records decides.
func (c *cursor) readBack(ctx context.Context) (piece, error) {
	var all piece
	var steps steps
	low := max(c.start, c.read-max(c.window, 1))
	for at := low; at < c.read; {
		p, err := c.topic.read(ctx, c.partition, at, func(b recordbatch.Batch, r *recordbatch.Record, offset int64) bool {
			if offset >= c.read {
				return false
			}
			if offset >= c.start {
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
	if all.bytes < pieceBytes/2 {
		c.window = 4 * max(c.read-low, 1)
	}
	slices.Reverse(steps.list)
	c.read, c.steps = low, steps.list
	return all, nil
}

// steps gathers the steps of a piece in the order of their offsets.
type steps struct {
	list []step
	held int // bytes
}

func (s *steps) add(want matcher, b recordbatch.Batch, r *recordbatch.Record, offset int64, partition int32) {
	ms := b.Timestamp(r)
	if !want.wants(r) {
		if last := len(s.list) - 1; last >= 0 && s.list[last].found == nil {
			s.list[last].records++
			s.list[last].behind, s.list[last].behindMs = offset+1, ms
			return
		}
		s.list = append(s.list, step{records: 1, first: offset, behind: offset + 1, firstMs: ms, behindMs: ms})
		return
	}
	found := newRecord(b, r, listedRecord)
	found.Partition, found.Offset, found.Time = partition, offset, time.UnixMilli(ms).UTC()
	s.held += found.memory()
	s.list = append(s.list, step{found: found, records: 1, first: offset, behind: offset + 1, firstMs: ms, behindMs: ms})
}

// dropFirst removes the first step and returns where the next one begins.
func (s *steps) dropFirst() int64 {
	s.held -= s.list[0].found.memory()
	s.list = s.list[1:]
	return s.list[0].first
}
