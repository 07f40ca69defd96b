package purgatory

import (
	"errors"
	"slices"
	"sync"
	"testing"
)

type recorder struct {
	mu   sync.Mutex
	got  []int32
	errs []error
}

func (r *recorder) Reached(token int32, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.got, r.errs = append(r.got, token), append(r.errs, err)
}

func TestOffsetQueueServesInOrder(t *testing.T) {
	var q OffsetQueue
	r := &recorder{}
	for _, o := range []int64{5, 3, 9, 7} {
		q.Wait(o, r, int32(o))
	}
	q.Take(2).Done(nil)
	if len(r.got) != 0 {
		t.Fatalf("served %v before their offset", r.got)
	}
	q.Take(7).Done(nil)
	if want := []int32{3, 5, 7}; !slices.Equal(r.got, want) {
		t.Fatalf("served %v, want %v", r.got, want)
	}
	if q.Len() != 1 {
		t.Fatalf("%d waiters left, want 1", q.Len())
	}
	boom := errors.New("boom")
	q.TakeAll().Done(boom)
	if q.Len() != 0 || len(r.errs) != 4 || !errors.Is(r.errs[3], boom) {
		t.Fatalf("waiters got %v, %d are left", r.errs, q.Len())
	}
	q.TakeAll().Done(boom)
	q.Wait(2, r, 2) // it continues after a failure
	q.Take(2).Done(nil)
	if len(r.errs) != 5 || r.errs[4] != nil {
		t.Fatalf("waiters got %v", r.errs)
	}
}

type countdown struct{ left int }

func (c *countdown) Signal(int32) bool { c.left--; return c.left <= 0 }

func TestWatchersDropTheDone(t *testing.T) {
	var s Watchers
	a, b := &countdown{1}, &countdown{3}
	s.Watch(a, 0)
	s.Watch(b, 0)
	s.Signal()
	if s.Len() != 1 {
		t.Fatalf("%d watchers left, want 1", s.Len())
	}
	s.Forget(b, 1) // a different token does not match this watch
	s.Signal()
	s.Forget(b, 0)
	if s.Len() != 0 || b.left != 1 {
		t.Fatalf("watchers %d, signals left %d; want 0 and 1", s.Len(), b.left)
	}
}

func TestDelayedCompletesOnce(t *testing.T) {
	var d Delayed
	var wg sync.WaitGroup
	wins := make(chan bool, 16)
	for range 16 {
		wg.Go(func() { wins <- d.Complete() })
	}
	wg.Wait()
	close(wins)
	n := 0
	for w := range wins {
		if w {
			n++
		}
	}
	if n != 1 || !d.Completed() {
		t.Fatalf("%d winners, want 1", n)
	}
}

func TestOffsetQueueHoldsNothingWhenNobodyWaits(t *testing.T) {
	var q OffsetQueue
	r := &recorder{}
	for round := range int64(3) {
		for i := range int64(5) {
			q.Wait(10*round+i+1, r, int32(10*round+i))
		}
		q.Take(10*round + 2).Done(nil)
		if q.Len() != 3 || len(r.got) != int(5*round)+2 {
			t.Fatalf("%d wait, %v were served", q.Len(), r.got)
		}
		q.Take(10*round + 5).Done(nil)
		if q.waiting != nil || q.Len() != 0 || len(r.got) != int(5*round)+5 {
			t.Fatalf("%d wait, %v were served", q.Len(), r.got)
		}
	}
	for i, token := range r.got {
		if want := int32(i/5*10 + i%5); token != want {
			t.Fatalf("served %v", r.got)
		}
	}
}
