package share

import (
	"time"

	"kserver/cluster/coordinator/share/state"
	"kserver/protocol"
)

// Acknowledge types, as in ShareAcknowledge.
const (
	ackGap     int8 = 0 // the log has no such record
	ackAccept  int8 = 1
	ackRelease int8 = 2 // make the record available for redelivery
	ackReject  int8 = 3 // never deliver the record again
	ackRenew   int8 = 4 // the member needs more time (KIP-1222)
)

// forEachRun calls f for each run of records with the same type.
func (a *AckBatch) forEachRun(f func(first, last int64, kind int8)) {
	if len(a.Types) == 1 {
		f(a.First, a.Last, a.Types[0])
		return
	}
	for i, j := 0, 0; i < len(a.Types); i = j {
		for j = i + 1; j < len(a.Types) && a.Types[j] == a.Types[i]; j++ {
		}
		f(a.First+int64(i), a.First+int64(j)-1, a.Types[i])
	}
}

// Errors of acknowledgements.
var (
	errNotAcquired  = protocol.Errorf(protocol.InvalidRecordState, "The offset cannot be acknowledged. The offset is not acquired.")
	errNotOwner     = protocol.Errorf(protocol.InvalidRecordState, "Member is not the owner of batch record")
	errPastAcquired = protocol.Errorf(protocol.InvalidRequest, "Batch record not found. The last offset in request is past acquired records.")
	errAllPast      = protocol.Errorf(protocol.InvalidRequest, "Batch record not found. The first offset in request is past acquired records.")
	errNoRenewal    = protocol.Errorf(protocol.InvalidRecordState, "Renewing acquisition locks is not enabled for the group.")
)

// acknowledge applies a member's acknowledgements: all of them, or none if there is an error. Renewed
// locks expire at now+l.lock. It returns the number of the write that must succeed before the response
// is sent, or 0 if no write is needed.
//
// Errors: INVALID_RECORD_STATE for records that the member has not acquired or has already
// acknowledged; INVALID_REQUEST for records that were never delivered. Acknowledgements of records
// before f.start are ignored.
func (f *inFlight) acknowledge(member string, acks []AckBatch, now time.Time, l *limits) (write uint64, _ *protocol.Error) {
	last := f.start - 1 // offsets up to here are finished, or covered by an earlier batch
	for i := range acks {
		a := &acks[i]
		if a.Last < f.start {
			continue
		}
		if err := f.check(member, a, last, l); err != nil {
			return 0, err
		}
		last = a.Last
	}
	for i := range acks {
		acks[i].forEachRun(func(first, last int64, kind int8) {
			if last < f.start {
				return
			}
			spans := f.between(first, last)
			for j := range spans {
				s := &spans[j]
				if kind == ackRenew {
					s.until = now.Add(l.lock)
					continue
				}
				s.next, s.write = outcome(kind, s.deliveries, l), f.gathering
				s.cause = causeOf(s.next, kind == ackReject)
				write = f.gathering
			}
		})
	}
	f.settle()
	return write, nil
}

// check validates an acknowledgement batch, whose offsets must be greater than after.
func (f *inFlight) check(member string, a *AckBatch, after int64, l *limits) *protocol.Error {
	switch {
	case a.First >= f.end:
		return errAllPast
	case a.Last >= f.end:
		return errPastAcquired
	}
	if max(a.First, f.start) <= after {
		return errNotAcquired
	}
	for i := f.find(a.First); i < len(f.spans) && f.spans[i].first <= a.Last; i++ {
		switch s := &f.spans[i]; {
		case !s.held():
			return errNotAcquired
		case s.member != member:
			return errNotOwner
		}
	}
	for _, kind := range a.Types {
		if kind == ackRenew && !l.renew {
			return errNoRenewal
		}
	}
	return nil
}

// outcome returns the state of a record after an acknowledgement of the given type.
func outcome(kind int8, deliveries int16, l *limits) state.Delivery {
	switch kind {
	case ackAccept:
		return state.Acknowledged
	case ackRelease:
		return freed(deliveries, l)
	case ackReject:
		return failed(l)
	}
	return state.Archived
}

// freed returns the state of a released record: Available, unless it is at the delivery limit.
func freed(deliveries int16, l *limits) state.Delivery {
	if int(deliveries) >= l.deliveries {
		return failed(l)
	}
	return state.Available
}

// failed returns the state of a record that the group cannot process.
func failed(l *limits) state.Delivery {
	if l.deadLetters {
		return state.Archiving
	}
	return state.Archived
}

// release releases a member's unacknowledged records, and reports whether there were any.
func (f *inFlight) release(member string, l *limits) bool {
	return f.releaseIf(func(s *span) bool { return s.member == member }, l)
}

// expire releases the records whose locks have expired, and reports whether there were any.
func (f *inFlight) expire(now time.Time, l *limits) bool {
	return f.releaseIf(func(s *span) bool { return !s.until.After(now) }, l)
}

// releaseIf releases the held records for which due returns true. Other members may acquire them
// before the release is stored. That is safe, because a new leader would redeliver them anyway.
func (f *inFlight) releaseIf(due func(*span) bool, l *limits) (any bool) {
	for i := range f.spans {
		if s := &f.spans[i]; s.held() && due(s) {
			*s = s.released(l)
			any = true
		}
	}
	if any {
		f.settle()
	}
	return any
}

// released returns the span in its released state.
func (s *span) released(l *limits) span {
	next := freed(s.deliveries, l)
	return span{first: s.first, last: s.last, state: next, deliveries: s.deliveries, cause: causeOf(next, false), unsaved: true}
}

// deadline returns when the next lock expires, or the zero time if no record is held.
func (f *inFlight) deadline() (next time.Time) {
	for i := range f.spans {
		if s := &f.spans[i]; s.held() && (next.IsZero() || s.until.Before(next)) {
			next = s.until
		}
	}
	return next
}
