package share

import (
	"slices"

	"kserver/cluster/coordinator/share/deadletter"
	"kserver/cluster/coordinator/share/state"
	"kserver/protocol"
)

// cause says why a record needs a dead letter.
type cause int8

const (
	causeUnknown   cause = iota // it needs none, or an earlier leader decided that
	causeRejected               // a member rejected it
	causeExhausted              // it reached the delivery limit
)

// causeOf returns the cause for a record that enters the state next.
func causeOf(next state.Delivery, rejected bool) cause {
	switch {
	case next != state.Archiving:
		return causeUnknown
	case rejected:
		return causeRejected
	}
	return causeExhausted
}

// deadLetters returns the records that wait for their dead letter. It leaves out records whose state
// has not been passed to a write yet.
//
// The stored state does not say why a record failed. As in Kafka, a record that an earlier leader left
// counts as rejected unless it is at the delivery limit.
func (f *inFlight) deadLetters(l *limits) (runs []deadletter.Run) {
	for i := range f.spans {
		if s := &f.spans[i]; s.state == state.Archiving && !s.unsaved {
			rejected := s.cause == causeRejected || s.cause == causeUnknown && int(s.deliveries) < l.deliveries
			runs = append(runs, deadletter.Run{First: s.first, Last: s.last, Deliveries: s.deliveries, Rejected: rejected})
		}
	}
	return runs
}

// owesDeadLetters reports whether any record waits for its dead letter.
func (f *inFlight) owesDeadLetters() bool {
	return slices.ContainsFunc(f.spans, func(s span) bool { return s.state == state.Archiving })
}

// archive archives the records of runs before the offset next. They need no dead letter any more.
func (f *inFlight) archive(runs []deadletter.Run, next int64) {
	for _, r := range runs {
		if r.First >= next {
			break
		}
		spans := f.between(r.First, min(r.Last, next-1))
		for i, s := range spans {
			spans[i] = span{first: s.first, last: s.last, state: state.Archived, deliveries: s.deliveries, unsaved: true}
		}
	}
	f.settle()
}

// sendDeadLetters starts to write the dead letters that are due. If a write is in progress, they are
// written after it completes.
func (p *Partition) sendDeadLetters() {
	l := p.limits()
	var runs []deadletter.Run
	p.mu.Lock()
	if !p.archiving && p.closeErr == nil {
		runs = p.records.deadLetters(l)
		p.archiving = len(runs) > 0
	}
	p.mu.Unlock()
	if len(runs) == 0 {
		return
	}
	r := deadletter.Request{Group: p.key.Group, Source: p.log, LeaderEpoch: p.epoch, Runs: runs, Abandoned: p.isClosed}
	p.m.cfg.DeadLetters.Write(r, func(next int64, err *protocol.Error) {
		if err != nil {
			p.close(err)
			return
		}
		p.change(func(f *inFlight) bool {
			f.archive(runs, next)
			p.archiving = false
			return true
		})
		p.sendDeadLetters()
	})
}
