package share

import (
	"slices"
	"sort"
	"time"

	"kserver/cluster/coordinator/share/state"
)

// inFlight tracks a share group's records in one partition, from the first record that may still be
// delivered to the last record delivered. It is a pure state machine, without clock, lock or log.
//
//	          acquire                acknowledge, beginWrite, endWrite
//	Available -------> Acquired -----------------------------------------> Acknowledged
//	    ^                 |  |                                        \--> Archived
//	    \-----------------/  \-- released or lock expired, at the delivery limit --^
//	     released or lock expired
//
// In a group with a dead-letter topic, a record that is rejected or at the delivery limit is Archiving
// before it is Archived (see archive). start does not pass it until then.
//
// Records before start are finished. Records from end on were never delivered. Every offset in between
// belongs to one span. Adjacent records in the same state share a span, so a batch costs no more than
// a single record.
//
// An acknowledgement takes effect when it is stored. Until then the records stay Acquired and have a
// next state. All acknowledgements that arrive during one write go into the next write.
type inFlight struct {
	start, end int64 // end is exclusive
	spans      []span

	// gathering is the sequence number of the write that will store new acknowledgements. storing is
	// the sequence number of the write in flight, or of the last write. Numbers begin at 1 and must
	// not wrap, because 0 means no write. They exist only in memory.
	gathering, storing uint64
	// unsaved is set if start has moved past records whose state change is not stored yet.
	unsaved bool
}

// span is a range of consecutive records in the same state.
type span struct {
	first, last int64 // inclusive
	state       state.Delivery
	deliveries  int16
	cause       cause // if state or next is Archiving

	// While the state is Acquired:
	member string    // the member that acquired the records
	until  time.Time // when the lock expires
	next   state.Delivery
	write  uint64 // sequence number of the write that stores the next state; 0 if not acknowledged yet

	// unsaved is set if the state changed without waiting for a write. The next write stores it.
	unsaved bool
}

func (s *span) len() int64 { return s.last - s.first + 1 }

// free reports whether a member may acquire the records.
func (s *span) free() bool { return s.state == state.Available }

// held reports whether the records are acquired and not acknowledged yet.
func (s *span) held() bool { return s.state == state.Acquired && s.write == 0 }

// missing reports whether the log has no records at these offsets, or none for consumers.
func (s *span) missing() bool { return s.state == state.Archived && s.deliveries == 0 }

// joins reports whether the following span is in the same state as s, so that they can be merged.
func (s *span) joins(after *span) bool {
	same := *after
	same.first, same.last, same.until = s.first, s.last, s.until
	return same == *s && after.until.Equal(s.until)
}

// limits holds the limits from the group's settings.
type limits struct {
	deliveries int           // maximum delivery count of a record
	locks      int           // maximum number of records between start and end
	lock       time.Duration // lock duration
	renew      bool          // whether locks may be renewed

	deadLetters bool // whether failed records go to a dead-letter topic
}

// newInFlight restores the stored state. Offsets between the stored batches become available: they
// were acquired but not acknowledged, or have no records.
func newInFlight(start int64, stored []state.Batch) *inFlight {
	f := &inFlight{start: start, end: start, gathering: 1}
	for _, b := range state.Merge(nil, stored, start) {
		if b.First > f.end {
			f.spans = append(f.spans, span{first: f.end, last: b.First - 1})
		}
		f.spans = append(f.spans, span{first: b.First, last: b.Last, state: b.State, deliveries: b.Deliveries})
		f.end = b.Last + 1
	}
	f.settle()
	return f
}

// nextOffset returns the first offset that may be delivered.
func (f *inFlight) nextOffset() int64 {
	for i := range f.spans {
		if f.spans[i].free() {
			return f.spans[i].first
		}
	}
	return f.end
}

// locked is the number of records that count against the limit of locks.
func (f *inFlight) locked() (n int64) {
	for i := range f.spans {
		if s := &f.spans[i]; !s.missing() {
			n += s.len()
		}
	}
	return n
}

// full reports whether there is nothing to acquire until a record is acknowledged or released.
func (f *inFlight) full(l *limits) bool {
	return f.locked() >= int64(l.locks) && f.nextOffset() == f.end
}

// find returns the index of the span that contains offset, or len(f.spans) if offset >= end.
func (f *inFlight) find(offset int64) int {
	return sort.Search(len(f.spans), func(i int) bool { return f.spans[i].last >= offset })
}

// cut splits the spans so that one begins at offset, and returns its index like find. offset must not
// be below start.
func (f *inFlight) cut(offset int64) int {
	i := f.find(offset)
	if i == len(f.spans) || f.spans[i].first == offset {
		return i
	}
	f.spans = slices.Insert(f.spans, i, f.spans[i])
	f.spans[i].last, f.spans[i+1].first = offset-1, offset
	return i + 1
}

// between returns the spans that cover the offsets first to last, both inclusive. They are valid until
// the next cut.
func (f *inFlight) between(first, last int64) []span {
	i := f.cut(max(first, f.start))
	return f.spans[i:max(i, f.cut(last+1))]
}

// settle advances start past the finished records and merges adjacent spans in the same state. It is
// called after every change.
func (f *inFlight) settle() {
	done := 0
	for ; done < len(f.spans) && f.spans[done].state.Final(); done++ {
		f.unsaved = f.unsaved || f.spans[done].unsaved
	}
	kept := f.spans[:0]
	for _, s := range f.spans[done:] {
		if n := len(kept); n > 0 && kept[n-1].joins(&s) {
			kept[n-1].last = s.last
			continue
		}
		kept = append(kept, s)
	}
	clear(f.spans[len(kept):])
	f.spans = kept
	f.start = f.end
	if len(kept) > 0 {
		f.start = kept[0].first
	}
}

// moveStart drops the deleted records before the log start offset, and advances start past them.
// Records that need a dead letter are kept until they have it.
func (f *inFlight) moveStart(to int64) {
	if to <= f.start {
		return
	}
	f.extend(to - 1)
	spans := f.between(f.start, to-1)
	for i, s := range spans {
		if s.state != state.Archiving && s.next != state.Archiving {
			spans[i] = span{first: s.first, last: s.last, state: state.Archived}
		}
	}
	f.settle()
}
