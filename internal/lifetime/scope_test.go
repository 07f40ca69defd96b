package lifetime_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kserver/internal/lifetime"
)

func mustClose(t *testing.T, s *lifetime.Scope) {
	t.Helper()
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// The work goes from a goroutine to a timer and back, all after Close has begun.
func TestCloseWaitsForWorkThatStartsMoreWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := lifetime.New()
		var done atomic.Bool
		s.Go(func() {
			<-s.Context().Done()
			fired := make(chan struct{})
			s.AfterFunc(time.Second, func() {
				close(fired)
				time.Sleep(time.Second)
				s.Go(func() {
					time.Sleep(time.Second)
					done.Store(true)
				})
			})
			<-fired
		})
		if mustClose(t, s); !done.Load() {
			t.Error("Close has returned before the work ended")
		}
	})
}

func TestCloseDoesNotWaitForTimersAndEndsThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := lifetime.New(), time.Now()
		s.AfterFunc(time.Second, func() { t.Error("a timer has fired after Close") })
		if mustClose(t, s); time.Since(began) > 0 {
			t.Errorf("Close took %v", time.Since(began))
		}
		time.Sleep(time.Hour)
		mustClose(t, s)
	})
}

//go:noinline
func hang(until <-chan struct{}) { <-until }

func TestCloseNamesWorkThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, release := lifetime.New(), make(chan struct{})
		defer close(release)
		s.Go(func() { hang(release) })
		s.AfterFunc(time.Minute, func() { t.Error("a timer has fired after Close") })
		if err := s.Close(); err == nil || !strings.Contains(err.Error(), "lifetime_test.hang") {
			t.Errorf("Close: %v", err)
		}
		time.Sleep(time.Hour)
	})
}

func TestCheck(t *testing.T) {
	atWork := func(until <-chan struct{}) { go func() { hang(until) }() }
	exiting := func(until <-chan struct{}) { go hang(until) }
	direct := func(s *lifetime.Scope, f func()) { s.Run(f) }
	for name, c := range map[string]struct {
		within func(*lifetime.Scope, func())
		start  func(until <-chan struct{})
		lasts  time.Duration
		fails  bool
	}{
		"at work":              {direct, atWork, time.Nanosecond, true},
		"from a goroutine":     {(*lifetime.Scope).Go, atWork, time.Nanosecond, true},
		"from a timer":         {func(s *lifetime.Scope, f func()) { s.AfterFunc(0, f) }, atWork, time.Nanosecond, true},
		"exits":                {direct, exiting, time.Second, false},
		"never exits":          {direct, exiting, time.Hour, true},
		"of another scope":     {func(_ *lifetime.Scope, f func()) { lifetime.New().Run(f) }, atWork, time.Hour, false},
		"of the caller of Run": {func(s *lifetime.Scope, f func()) { s.Run(func() {}); f() }, atWork, time.Hour, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, release := lifetime.New(), make(chan struct{})
				time.AfterFunc(c.lasts, func() { close(release) })
				c.within(s, func() { c.start(release) })
				synctest.Wait()
				mustClose(t, s)
				defer func() {
					if r := recover(); strings.Contains(fmt.Sprint(r), "lifetime_test.hang") != c.fails {
						t.Errorf("Check: %v", r)
					}
					<-release
				}()
				s.Check()
			})
		})
	}
}
