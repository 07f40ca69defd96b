package share

import (
	"time"

	"kserver/cluster/coordinator/share/state"
)

// logBatch is what a share group needs to know about a record batch.
type logBatch struct {
	first, last int64 // offsets, inclusive
	bytes       int
	hidden      bool // a marker, an empty batch or an aborted batch: not for consumers
}

// acquisition is one member's request for records.
type acquisition struct {
	member string
	until  time.Time // when the locks expire
	from   int64     // the offset that the log was read from
	log    []logBatch
	// records is the number of records requested. The member gets whole batches, so it may get more,
	// unless exact is set.
	records int64
	exact   bool
	// batch is the preferred number of records to acknowledge together.
	batch int64

	got       int64
	out       []Acquired
	startsRun bool // the next records begin a new run
}

// acquire acquires available records for a member, in offset order. It archives offsets that have no
// records for consumers.
func (f *inFlight) acquire(a *acquisition, l *limits) []Acquired {
	at := max(a.from, f.start)
	for i := 0; i < len(a.log) && a.got < a.records; i++ {
		b := &a.log[i]
		if b.last < at {
			continue
		}
		f.skip(at, b.first-1)
		first := max(at, b.first)
		at = b.last + 1
		if b.hidden {
			f.skip(first, b.last)
			continue
		}
		n := len(a.out)
		a.startsRun = n > 0 && !a.exact && a.out[n-1].Last-a.out[n-1].First+1 >= a.batch
		if !f.take(a, l, first, b.last) {
			break
		}
	}
	f.settle()
	return a.out
}

// skip archives the available offsets from first to last, which have no records for consumers.
func (f *inFlight) skip(first, last int64) {
	if last < first {
		return
	}
	f.extend(last)
	spans := f.between(first, last)
	for i := range spans {
		if s := &spans[i]; s.free() {
			*s, f.unsaved = span{first: s.first, last: s.last, state: state.Archived}, true
		}
	}
}

// extend extends the in-flight range up to last, inclusive.
func (f *inFlight) extend(last int64) {
	if last >= f.end {
		f.spans = append(f.spans, span{first: f.end, last: last})
		f.end = last + 1
	}
}

// take acquires the available records of one log batch. It returns false if the acquisition must stop.
func (f *inFlight) take(a *acquisition, l *limits, first, last int64) (more bool) {
	reach := last
	if last >= f.end {
		switch available := int64(l.locks) - f.locked(); {
		case available <= 0:
			reach = f.end - 1
		case a.exact:
			reach = min(last, f.end+available-1)
		}
		f.extend(reach)
	}
	for i := f.cut(first); i < len(f.spans) && f.spans[i].first <= reach; i++ {
		s := &f.spans[i]
		if !s.free() {
			continue
		}
		suspect := l.isSuspect(s.deliveries)
		if suspect && a.got > 0 {
			return false
		}
		n := min(s.last, reach) - s.first + 1
		if suspect {
			n = min(n, l.suspectBatchSize(s))
		}
		if a.exact {
			n = min(n, a.records-a.got)
		}
		f.cut(s.first + n)
		a.give(&f.spans[i])
		if suspect || a.exact && a.got == a.records {
			return false
		}
	}
	return reach == last
}

// isSuspect reports whether records with this delivery count may be making consumers fail. Such
// records are delivered in smaller and smaller batches, so that the neighbours of a bad record are not
// archived with it.
func (l *limits) isSuspect(deliveries int16) bool {
	return int(deliveries) >= max(2, (l.deliveries+1)/2)
}

// suspectBatchSize returns how many records of a suspect span to deliver together: half of them, or a single
// record on the last attempt.
func (l *limits) suspectBatchSize(s *span) int64 {
	if int(s.deliveries) >= l.deliveries-1 {
		return 1
	}
	return max(1, s.len()/2)
}

// give locks a span for the member.
func (a *acquisition) give(s *span) {
	*s = span{
		first: s.first, last: s.last, state: state.Acquired, deliveries: s.deliveries + 1, member: a.member, until: a.until,
	}
	a.got += s.len()
	if n := len(a.out); n > 0 && !a.startsRun && a.out[n-1].Last+1 == s.first && a.out[n-1].Deliveries == s.deliveries {
		a.out[n-1].Last = s.last
		return
	}
	a.out = append(a.out, Acquired{First: s.first, Last: s.last, Deliveries: s.deliveries})
	a.startsRun = false
}

// giveBack releases records that never reached the member, and restores their delivery count. It
// reports whether there were any.
func (f *inFlight) giveBack(member string, runs []Acquired) (any bool) {
	for _, r := range runs {
		spans := f.between(r.First, r.Last)
		for i := range spans {
			if s := &spans[i]; s.held() && s.member == member {
				*s = span{first: s.first, last: s.last, deliveries: s.deliveries - 1}
				any = true
			}
		}
	}
	f.settle()
	return any
}
