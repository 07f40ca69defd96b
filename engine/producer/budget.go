package producer

import (
	"cmp"
	"iter"
	"maps"
	"math"
	"slices"
	"sync/atomic"
)

// MaxPerState limits the producers of one partition whatever the Budget, so that a snapshot fits into the
// files and objects that hold one.
const MaxPerState = 1_000_000

// A Budget limits the entries of many States together. An entry is a producer or a TxnGuard in one
// partition, and takes 100 to 200 bytes. A Budget is safe for concurrent use, and has no lock: a State
// touches it only when it gains or loses entries.
//
// Above 7/8 of the limit the budget is crowded, and its owner calls Trim. If the limit is reached before
// that, a state with more than an equal share makes room among its own entries. So the limit can be
// exceeded, but only by states that had less.
//
// A producer with an open transaction is never evicted. An evicted producer is like an expired one: it
// may continue with any sequence, and only a retry of its earlier batches would be stored twice.
type Budget struct {
	limit   int64
	crowded func()

	entries atomic.Int64
	holders atomic.Int64 // states that have entries
	evicted atomic.Int64
}

// NewBudget returns a budget for limit entries. crowded may be nil. Otherwise a State calls it whenever it
// grows while the budget is Crowded, and it must not block.
func NewBudget(limit int, crowded func()) *Budget {
	return &Budget{limit: int64(limit), crowded: crowded}
}

// NewState returns an empty state that counts against the budget until Release.
func (b *Budget) NewState() *State { return &State{SnapshotAt: -1, budget: b} }

// NewState returns an empty state with a budget of its own.
func NewState(limit int) *State { return NewBudget(limit, nil).NewState() }

// Entries returns the current number of entries.
func (b *Budget) Entries() int { return int(b.entries.Load()) }

// Evicted returns how many entries have been evicted.
func (b *Budget) Evicted() int64 { return b.evicted.Load() }

// Crowded reports whether Trim is due.
func (b *Budget) Crowded() bool { return b.entries.Load() > b.limit-b.limit/8 }

// retryWindowMs is how long a producer may retry a batch: the longest default delivery timeout of the common clients.
const retryWindowMs = 5 * 60 * 1000

// Trim evicts entries until the states use 3/4 of the budget, and returns how many. It first takes the
// longest idle entries of all states, as far as they are past retrying. Then it takes from the states that have
// the most, and leaves each an equal share. So a partition within that share loses no active producer to a flood.
//
// It iterates several times. states must hold the lock of each State while it yields it. now is in ms.
func (b *Budget) Trim(states iter.Seq[*State], now int64) (evicted int) {
	target := int(b.limit - b.limit/4)
	var times []int64
	excess := -target
	for p := range states {
		excess += p.size()
		for _, lastActive := range p.evictable() {
			*lastActive = min(*lastActive, now) // a timestamp in the future must not protect it
			if *lastActive < now-retryWindowMs {
				times = append(times, *lastActive)
			}
		}
	}
	if n := min(excess, len(times)); n > 0 {
		slices.Sort(times)
		for _, until := range []int64{times[n-1] - 1, times[n-1]} { // some entries of the newest time may stay
			for p := range states {
				evicted += p.evictIdle(n-evicted, until)
			}
		}
	}
	if evicted >= excess {
		return evicted
	}
	var sizes []int
	for p := range states {
		sizes = append(sizes, p.size()-len(p.open))
	}
	most := fairShare(sizes, target) // open transactions are not counted: no eviction can make up for them
	for p := range states {
		if over := p.size() - len(p.open) - most; over > 0 {
			evicted += p.evictIdle(over, math.MaxInt64)
		}
	}
	return evicted
}

// fairShare returns the largest cap on the sizes with which their sum is at most total, but at least 1.
func fairShare(sizes []int, total int) int {
	slices.Sort(sizes)
	for i, size := range sizes {
		if share := total / (len(sizes) - i); size > share {
			return max(1, share)
		}
		total -= size
	}
	return math.MaxInt
}

// Release takes the state out of its budget, when its log is no longer used. p may be nil.
func (p *State) Release() {
	if p != nil {
		p.countAs(0)
		p.budget = NewBudget(MaxPerState, nil)
	}
}

func (p *State) size() int { return p.entries.len() + len(p.guards) }

// recount tells the budget that the state's size may have changed.
func (p *State) recount() { p.countAs(p.size()) }

func (p *State) countAs(size int) {
	b, before := p.budget, p.counted
	if size == before {
		return
	}
	p.counted = size
	b.entries.Add(int64(size - before))
	b.holders.Add(int64(min(size, 1) - min(before, 1)))
	if size > before && b.crowded != nil && b.Crowded() {
		b.crowded()
	}
}

// limit returns how many entries the state may have now: what the others leave, or else an equal share.
func (p *State) limit() int {
	b := p.budget
	left := b.limit - b.entries.Load() + int64(p.counted)
	others := max(0, b.holders.Load()-int64(min(p.counted, 1)))
	return int(min(max(left, b.limit/(others+1), 1), MaxPerState))
}

// makeRoom is called before an entry is added. At its limit, the state evicts the longest idle 1/16.
func (p *State) makeRoom() {
	if n := (p.size() - len(p.open)) / 16; n > 0 && p.size() >= p.limit() {
		p.evictIdle(n, math.MaxInt64)
	}
}

// entryKey names a producer or its guard.
type entryKey struct {
	id    int64
	guard bool
}

// evictable yields the entries that may be evicted, with their lastActive fields, in no order.
func (p *State) evictable() iter.Seq2[entryKey, *int64] {
	return func(yield func(entryKey, *int64) bool) {
		for id, e := range p.entries.all() {
			if e.txnFirstOffset < 0 && !yield(entryKey{id, false}, &e.lastActive) {
				return
			}
		}
		for id, g := range p.guards {
			if !yield(entryKey{id, true}, &g.lastActive) {
				return
			}
		}
	}
}

// evictIdle evicts the n longest idle entries among those last active at or before until (ms), and returns
// how many there were.
func (p *State) evictIdle(n int, until int64) int {
	type candidate struct {
		entryKey
		lastActive int64
	}
	var idle []candidate
	for key, lastActive := range p.evictable() {
		if *lastActive <= until {
			idle = append(idle, candidate{key, *lastActive})
		}
	}
	slices.SortStableFunc(idle, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.lastActive, b.lastActive), cmp.Compare(a.id, b.id))
	})
	idle = idle[:min(n, len(idle))]
	for _, c := range idle {
		if c.guard {
			delete(p.guards, c.id)
		} else {
			p.entries.remove(c.id)
		}
	}
	p.budget.evicted.Add(int64(len(idle)))
	p.shrink(len(idle))
	return len(idle)
}

// shrink frees the memory of entries that were removed, which Go's maps would keep.
func (p *State) shrink(removed int) {
	if removed > 0 {
		p.entries.many, p.guards = compacted(p.entries.many), compacted(p.guards)
		p.recount()
	}
}

func compacted[V any](m map[int64]V) map[int64]V {
	if len(m) == 0 {
		return nil
	}
	small := make(map[int64]V, len(m))
	maps.Copy(small, m)
	return small
}
