package share

import (
	"time"

	"kserver/cluster/coordinator/share/state"
)

// change is the content of one state write.
type change struct {
	// start is the start offset after the write, and done is the number of records at or after start
	// that are in a final state.
	start, done int64
	batches     []state.Batch // the changed ranges from start on
}

// beginWrite returns what has changed since the last write began. The caller stores it and then calls endWrite, before the
// next beginWrite. due is false if there is nothing to store; then there is no write.
func (f *inFlight) beginWrite() (c change, due bool) {
	due, f.unsaved = f.unsaved, false
	c.start = f.start
	for i := range f.spans {
		s := &f.spans[i]
		b := state.Batch{First: s.first, Last: s.last, State: s.state, Deliveries: s.deliveries}
		if s.write == f.gathering {
			b.State = s.next
		}
		changed := s.unsaved || s.write == f.gathering
		due = due || changed
		s.unsaved = false
		switch {
		case b.State.Final() && b.First == c.start:
			c.start = b.Last + 1
			continue
		case b.State.Final():
			c.done += s.len()
		}
		if changed {
			c.batches = state.Append(c.batches, b)
		}
	}
	if due {
		f.storing = f.gathering
		f.gathering++
	}
	f.settle()
	return c, due
}

// endWrite applies the acknowledgements of the finished write if it was stored. If it failed, the
// members keep their records, unless the locks have expired.
func (f *inFlight) endWrite(stored bool, now time.Time, l *limits) {
	for i := range f.spans {
		s := &f.spans[i]
		switch {
		case s.write != f.storing || s.write == 0:
		case stored:
			*s = span{first: s.first, last: s.last, state: s.next, deliveries: s.deliveries, cause: s.cause}
		default:
			if s.next, s.write, s.cause = 0, 0, causeUnknown; !s.until.After(now) {
				*s = s.released(l)
			}
		}
	}
	f.settle()
}
