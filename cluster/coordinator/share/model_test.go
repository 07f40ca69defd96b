package share

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"kserver/cluster/coordinator/share/state"
)

// record is the model's state of one offset. The model has one record per offset, and no spans.
type record struct {
	state      state.Delivery
	deliveries int16
	member     string
	until      time.Time
	next       state.Delivery
	write      uint64 // 0, gathering or storing
	unsaved    bool
}

// model is the simplest possible implementation of a share partition, offset by offset.
type model struct {
	start, end int64
	records    map[int64]*record
	gathering  uint64
	storing    uint64
	unsaved    bool
	limits     *limits
}

func (m *model) settle() {
	for r := m.records[m.start]; m.start < m.end && r.state.Final(); r = m.records[m.start] {
		m.unsaved = m.unsaved || r.unsaved
		delete(m.records, m.start)
		m.start++
	}
}

func (m *model) locked() (n int) {
	for _, r := range m.records {
		if r.state != state.Archived || r.deliveries > 0 {
			n++
		}
	}
	return n
}

func (m *model) extend(last int64) {
	for ; m.end <= last; m.end++ {
		m.records[m.end] = &record{}
	}
}

func (m *model) free(o int64) bool {
	return m.records[o] != nil && m.records[o].state == state.Available
}

// together counts the consecutive records from offset o that are in exactly the same state.
func (m *model) together(o int64) (n int64) {
	first := *m.records[o]
	for ; m.records[o+n] != nil && *m.records[o+n] == first; n++ {
	}
	return n
}

func (m *model) acquire(a *acquisition) (out []int64) {
	defer m.settle()
	at := max(a.from, m.start)
	skip := func(first, last int64) {
		if first > last {
			return
		}
		m.extend(last)
		for o := first; o <= last; o++ {
			if m.free(o) {
				m.records[o], m.unsaved = &record{state: state.Archived}, true
			}
		}
	}
	for _, b := range a.log {
		if int64(len(out)) >= a.records {
			return out
		}
		if b.last < at {
			continue
		}
		skip(at, b.first-1)
		first := max(at, b.first)
		at = b.last + 1
		if b.hidden {
			skip(first, b.last)
			continue
		}
		reach := b.last
		if b.last >= m.end {
			room := int64(m.limits.locks - m.locked())
			if room <= 0 {
				reach = m.end - 1
			} else if a.exact {
				reach = min(reach, m.end+room-1)
			}
			m.extend(reach)
		}
		for o := first; o <= reach; {
			if !m.free(o) {
				o++
				continue
			}
			n, often := int64(1), int(m.records[o].deliveries)
			suspect := often >= 2 && 2*often >= m.limits.deliveries
			if suspect {
				if len(out) > 0 {
					return out
				}
				if often < m.limits.deliveries-1 {
					n = max(1, m.together(o)/2)
				}
				n = min(n, reach-o+1)
				if a.exact {
					n = min(n, a.records)
				}
			}
			for range n {
				r := m.records[o]
				*r = record{state: state.Acquired, deliveries: r.deliveries + 1, member: a.member, until: a.until}
				out = append(out, o)
				o++
			}
			if suspect || a.exact && int64(len(out)) == a.records {
				return out
			}
		}
		if reach < b.last {
			return out
		}
	}
	return out
}

func (m *model) freed(r *record) state.Delivery {
	if int(r.deliveries) >= m.limits.deliveries {
		return m.failed()
	}
	return state.Available
}

func (m *model) failed() state.Delivery {
	if m.limits.deadLetters {
		return state.Archiving
	}
	return state.Archived
}

// archive archives the records before next that wait for a dead letter, unless their state is unsaved.
func (m *model) archive(next int64) {
	for o, r := range m.records {
		if o < next && r.state == state.Archiving && !r.unsaved {
			*r = record{state: state.Archived, deliveries: r.deliveries, unsaved: true}
		}
	}
	m.settle()
}

func (m *model) acknowledge(member string, acks []AckBatch, now time.Time) bool {
	seen := m.start - 1
	for _, a := range acks {
		for o := max(m.start, a.First); o <= a.Last; o++ {
			if r := m.records[o]; r == nil || r.state != state.Acquired || r.write != 0 || r.member != member || o <= seen {
				return false
			}
			seen = o
		}
	}
	defer m.settle()
	for _, a := range acks {
		for o := max(m.start, a.First); o <= a.Last; o++ {
			kind, r := a.Types[0], m.records[o]
			if len(a.Types) > 1 {
				kind = a.Types[o-a.First]
			}
			switch kind {
			case ackRenew:
				r.until = now.Add(m.limits.lock)
				continue
			case ackAccept:
				r.next = state.Acknowledged
			case ackRelease:
				r.next = m.freed(r)
			case ackReject:
				r.next = m.failed()
			default:
				r.next = state.Archived
			}
			r.write = m.gathering
		}
	}
	return true
}

func (m *model) letGo(due func(*record) bool) {
	for _, r := range m.records {
		if r.state == state.Acquired && r.write == 0 && due(r) {
			*r = record{state: m.freed(r), deliveries: r.deliveries, unsaved: true}
		}
	}
	m.settle()
}

func (m *model) beginWrite() {
	due := m.unsaved
	m.unsaved = false
	for _, r := range m.records {
		due = due || r.unsaved || r.write == m.gathering
		r.unsaved = false
	}
	if due {
		m.storing = m.gathering
		m.gathering++
	}
}

func (m *model) endWrite(stored bool, now time.Time) {
	for _, r := range m.records {
		switch {
		case r.write == 0 || r.write != m.storing:
		case stored:
			*r = record{state: r.next, deliveries: r.deliveries}
		default:
			r.next, r.write = 0, 0
			if !r.until.After(now) {
				*r = record{state: m.freed(r), deliveries: r.deliveries, unsaved: true}
			}
		}
	}
	m.settle()
}

// compare checks the invariants of f, and that f agrees with the model on every offset.
func (m *model) compare(f *inFlight) error {
	if f.start != m.start || f.end != m.end || f.unsaved != m.unsaved {
		return fmt.Errorf("in flight are [%d,%d) unsaved %t, not [%d,%d) unsaved %t", f.start, f.end, f.unsaved, m.start, m.end, m.unsaved)
	}
	at := f.start
	for i := range f.spans {
		s := &f.spans[i]
		if s.first != at || s.last < s.first {
			return fmt.Errorf("span %d has [%d,%d], not from %d on", i, s.first, s.last, at)
		}
		if i > 0 && f.spans[i-1].joins(s) {
			return fmt.Errorf("spans %d and %d are alike", i-1, i)
		}
		for ; at <= s.last; at++ {
			got := record{s.state, s.deliveries, s.member, s.until, s.next, s.write, s.unsaved}
			if want := *m.records[at]; got != want {
				return fmt.Errorf("offset %d is %+v, not %+v", at, got, want)
			}
		}
	}
	if at != f.end {
		return fmt.Errorf("spans end at %d, not %d", at, f.end)
	}
	return nil
}

// randomLog returns a sequence of batches, some with gaps between them and some hidden.
func randomLog(r *rand.Rand) (log []logBatch) {
	at := int64(r.IntN(5))
	for range 400 {
		if r.IntN(10) == 0 {
			at += int64(r.IntN(8))
		}
		n := int64(1 + r.IntN(12))
		log = append(log, logBatch{first: at, last: at + n - 1, hidden: r.IntN(12) == 0})
		at += n
	}
	return log
}

// TestModel runs random steps on inFlight and on the model, loses some writes, and sometimes starts a
// new leader from the stored state. The new leader must know every acknowledgement that was confirmed.
func TestModel(t *testing.T) {
	for seed := range uint64(160) {
		r := rand.New(rand.NewPCG(seed, 1))
		l := &limits{deliveries: 2 + r.IntN(9), locks: 20 + r.IntN(100), lock: time.Second, renew: true, deadLetters: seed%2 == 1}
		log := randomLog(r)
		f := newInFlight(0, nil)
		m := &model{records: make(map[int64]*record), gathering: 1, limits: l}
		now := time.Unix(1000, 0)
		members := []string{"a", "b", "c"}
		writing := false
		stored, storedStart := []state.Batch(nil), int64(0)
		var c change
		accepted := make(map[int64]bool) // acknowledged, and confirmed to the member
		fail := func(step int, what string, err error) {
			t.Fatalf("seed %d, step %d, %s: %v", seed, step, what, err)
		}
		for step := range 400 {
			member := members[r.IntN(len(members))]
			var what string
			switch k := r.IntN(21); {
			case k < 7:
				a := acquisition{
					member: member, until: now.Add(time.Duration(500+r.IntN(4)*250) * time.Millisecond), from: f.nextOffset(),
					records: int64(1 + r.IntN(30)), exact: r.IntN(2) == 0, batch: int64(1 + r.IntN(20)),
				}
				i := slices.IndexFunc(log, func(b logBatch) bool { return b.last >= a.from })
				if i < 0 {
					continue
				}
				a.log = log[i:min(len(log), i+1+r.IntN(6))]
				what = fmt.Sprintf("acquire %+v", a)
				copied := a
				want := m.acquire(&copied)
				var got []int64
				for _, run := range f.acquire(&a, l) {
					for o := run.First; o <= run.Last; o++ {
						got = append(got, o)
						if accepted[o] {
							fail(step, what, fmt.Errorf("offset %d was acknowledged, and comes again", o))
						}
					}
				}
				if !slices.Equal(got, want) {
					fail(step, what, fmt.Errorf("acquired %v, not %v", got, want))
				}
			case k < 12:
				var acks []AckBatch
				for i := range f.spans {
					s := f.spans[i]
					if s.member != member || r.IntN(3) == 0 {
						continue
					}
					a := AckBatch{First: s.first + int64(r.IntN(int(s.len()))), Last: s.last, Types: []int8{int8(r.IntN(5))}}
					if r.IntN(2) == 0 {
						for range a.Last - a.First {
							a.Types = append(a.Types, int8(r.IntN(5)))
						}
					}
					acks = append(acks, a)
				}
				if r.IntN(10) == 0 {
					o := f.start - 3 + int64(r.IntN(30))
					acks = append(acks, AckBatch{First: o, Last: o + 2, Types: []int8{ackAccept}})
				}
				what = fmt.Sprintf("%s acknowledges %+v", member, acks)
				want := m.acknowledge(member, acks, now)
				if _, err := f.acknowledge(member, acks, now, l); (err == nil) != want {
					fail(step, what, fmt.Errorf("%v, and the model says %t", err, want))
				}
			case k < 14 && !writing:
				what = "begin a write"
				m.beginWrite()
				c, writing = f.beginWrite()
			case k < 17 && writing:
				writing = false
				ok := r.IntN(5) > 0
				what = fmt.Sprintf("end a write: %t", ok)
				if ok {
					stored, storedStart = state.Merge(stored, c.batches, c.start), c.start
					for o, rec := range m.records {
						if o < c.start && !rec.state.Final() && !(rec.write == m.storing && rec.next.Final()) {
							fail(step, what, fmt.Errorf("offset %d is lost", o))
						}
						if rec.write == m.storing && rec.write != 0 && rec.next == state.Acknowledged {
							accepted[o] = true
						}
					}
				}
				f.endWrite(ok, now, l)
				m.endWrite(ok, now)
			case k == 17:
				what = "expire"
				now = now.Add(time.Duration(r.IntN(900)) * time.Millisecond)
				f.expire(now, l)
				m.letGo(func(r *record) bool { return !r.until.After(now) })
				if d := f.deadline(); !d.IsZero() && !d.After(now) {
					fail(step, what, fmt.Errorf("a lock ended at %v and it is %v", d, now))
				}
			case k == 18:
				what = "release " + member
				f.release(member, l)
				m.letGo(func(r *record) bool { return r.member == member })
			case k == 20:
				next := f.start + int64(r.IntN(100))
				what = fmt.Sprintf("dead letters up to %d", next)
				f.archive(f.deadLetters(l), next)
				m.archive(next)
			case k == 19 && r.IntN(4) == 0 && !writing:
				what = "a new leader"
				f = newInFlight(storedStart, stored)
				m.start, m.end, m.records, m.gathering, m.storing, m.unsaved = storedStart, f.end, make(map[int64]*record), 1, 0, false
				for o := storedStart; o < f.end; o++ {
					m.records[o] = &record{}
				}
				for _, b := range stored {
					for o := b.First; o <= b.Last; o++ {
						m.records[o] = &record{state: b.State, deliveries: b.Deliveries}
					}
				}
				m.settle()
			case k == 19 && r.IntN(8) == 0:
				to := f.start + int64(r.IntN(20))
				what = fmt.Sprintf("the log begins at %d", to)
				f.moveStart(to)
				if to > m.start {
					m.extend(to - 1)
					for o, rec := range m.records {
						if o < to && rec.state != state.Archiving && rec.next != state.Archiving {
							*rec = record{state: state.Archived}
						}
					}
					m.settle()
				}
			}
			if err := m.compare(f); err != nil {
				fail(step, what, err)
			}
		}
	}
}
