package serial

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
)

// TestOrder: each poster's functions run in its order, and never two at a time.
func TestOrder(t *testing.T) {
	const posters, each = 8, 1000
	synctest.Test(t, func(t *testing.T) {
		e := New()
		var next [posters]int // accessed only by posted functions, which the race detector verifies
		var posting sync.WaitGroup
		for p := range posters {
			posting.Go(func() {
				for i := range each {
					e.Post(func() {
						if next[p] != i {
							t.Errorf("function %d of poster %d ran when %d was next", i, p, next[p])
						}
						next[p]++
					})
				}
			})
		}
		posting.Wait()
		synctest.Wait() // the executor's goroutine has ended: Test fails otherwise
		for p, n := range next {
			if n != each {
				t.Errorf("%d functions of poster %d ran", n, p)
			}
		}
	})
}

// TestPostFromWithin: a posted function posts another, which runs after it.
func TestPostFromWithin(t *testing.T) {
	e := New()
	done := make(chan struct{})
	e.Post(func() {
		returned := false
		e.Post(func() {
			if !returned {
				t.Error("ran before Post had returned")
			}
			close(done)
		})
		returned = true
	})
	<-done
}

// TestRun: Run calls a function itself only if the executor is idle, and keeps the order of Post.
func TestRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := New()
		var order []int
		release := make(chan struct{})
		Run(e, func() {
			e.Post(func() { <-release; order = append(order, 2) })
			Run(e, func() { order = append(order, 3) })
			order = append(order, 1)
		})
		Run(e, func() { order = append(order, 4) })
		if !slices.Equal(order, []int{1}) {
			t.Errorf("while the executor is busy, the functions %v have run", order)
		}
		close(release)
		synctest.Wait()
		Run(e, func() { order = append(order, 5) })
		Run(e, func() { order = append(order, 6) })
		if !slices.Equal(order, []int{1, 2, 3, 4, 5, 6}) {
			t.Errorf("the functions ran in the order %v", order)
		}
	})
}

// TestBegin: the rest of a function runs on the executor's goroutine, but before all that was posted meanwhile.
func TestBegin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := New()
		var order []int
		release := make(chan struct{})
		for _, base := range []int{0, 10} { // the second finds the executor busy
			Begin(e, func() func() {
				e.Post(func() { order = append(order, base+3) })
				order = append(order, base+1)
				return func() { <-release; order = append(order, base+2) }
			})
		}
		close(release)
		synctest.Wait()
		if !slices.Equal(order, []int{1, 2, 3, 11, 12, 13}) {
			t.Errorf("the functions ran in the order %v", order)
		}
	})
}
