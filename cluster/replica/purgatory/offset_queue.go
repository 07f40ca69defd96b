package purgatory

import "sync"

// Reached is the callback of a waiter. err is nil if the offset was reached, and otherwise says why it
// never will be. The callback runs on the signalling goroutine and must not block.
type Reached interface {
	Reached(token int32, err error)
}

// OffsetQueue holds waiters for a rising offset, sorted so that Take visits only the due waiters.
// Sorting is cheap, because waiters arrive almost in offset order, like their appends. An empty queue
// holds no memory, because every partition has its own queues. The owner's lock guards the queue; the
// owner notifies the waiters it has taken after releasing that lock.
type OffsetQueue struct {
	waiting *Waiters // nil while the queue is empty
}

type offsetWaiter struct {
	offset int64
	token  int32
	w      Reached
}

// Waiters is a list of waiters sorted by offset. The entries before head were already taken. A nil
// *Waiters is an empty list.
type Waiters struct {
	list []offsetWaiter
	head int
}

// spareWaiters is a pool of empty lists.
var spareWaiters = sync.Pool{New: func() any { return new(Waiters) }}

// maxSpareWaiters is the largest capacity of a pooled list.
const maxSpareWaiters = 256

// release empties the list and returns it to the pool.
func (l *Waiters) release() {
	if cap(l.list) > maxSpareWaiters {
		return
	}
	clear(l.list)
	l.list, l.head = l.list[:0], 0
	spareWaiters.Put(l)
}

// Wait adds a waiter for offset.
func (q *OffsetQueue) Wait(offset int64, w Reached, token int32) {
	if q.waiting == nil {
		q.waiting = spareWaiters.Get().(*Waiters)
	}
	// Appends of two loops may register out of order; keep the queue sorted.
	l := q.waiting
	i := len(l.list)
	l.list = append(l.list, offsetWaiter{offset, token, w})
	for ; i > l.head && l.list[i-1].offset > offset; i-- {
		l.list[i] = l.list[i-1]
	}
	l.list[i] = offsetWaiter{offset, token, w}
}

// Take removes and returns the waiters whose offset is at most reached.
func (q *OffsetQueue) Take(reached int64) *Waiters {
	l := q.waiting
	if l == nil {
		return nil
	}
	end := l.head
	for end < len(l.list) && l.list[end].offset <= reached {
		end++
	}
	return q.take(end)
}

// TakeAll removes all waiters and returns them.
func (q *OffsetQueue) TakeAll() *Waiters {
	l := q.waiting
	q.waiting = nil
	return l
}

// Done notifies the waiters in offset order. l must not be used afterwards.
func (l *Waiters) Done(err error) {
	if l == nil {
		return
	}
	for _, w := range l.list[l.head:] {
		w.w.Reached(w.token, err)
	}
	l.release()
}

// Len is the number of waiters.
func (q *OffsetQueue) Len() int {
	if q.waiting == nil {
		return 0
	}
	return len(q.waiting.list) - q.waiting.head
}

// take removes and returns the waiters before the index end, or nil if there are none.
func (q *OffsetQueue) take(end int) *Waiters {
	l := q.waiting
	switch end {
	case l.head:
		return nil
	case len(l.list):
		q.waiting = nil
		return l
	}
	due := spareWaiters.Get().(*Waiters)
	due.list = append(due.list, l.list[l.head:end]...)
	clear(l.list[l.head:end])
	l.head = end
	if l.head > len(l.list)/2 && l.head > 64 {
		n := copy(l.list, l.list[l.head:])
		clear(l.list[n:])
		l.list, l.head = l.list[:n], 0
	}
	return due
}
