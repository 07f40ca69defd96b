package background

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kserver/internal/serial"
)

// Stepped is the Runner without goroutines. Work runs in Step, or when its result is awaited.
type Stepped struct {
	// Executor, if set, runs Step whenever work is pending.
	Executor serial.Executor
	// InFlight, if set, gets the I/O that each Loop leaves in flight instead of Step. It may call them at any time and in any order.
	// The call does nothing if a caller has had to wait for the function.
	InFlight func(complete func())

	posted atomic.Bool // Executor has a Step that has not ended
	woken  atomic.Bool // work has come since the last Step began
	mu     sync.Mutex  // guards steps, and the functions of all groups
	steps  []func() bool
}

// Step runs all work that is due.
func (s *Stepped) Step() {
	for more := true; more; {
		s.mu.Lock()
		steps := s.steps
		s.mu.Unlock()
		more = false
		for _, step := range steps {
			more = step() || more
		}
	}
}

func (s *Stepped) add(step func() bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.steps = append(s.steps, step)
}

func (s *Stepped) stepLater() {
	s.woken.Store(true)
	if s.Executor != nil && !s.posted.Swap(true) {
		s.Executor.Post(func() {
			for s.woken.Swap(false) { // a slow Executor stands for a slow disk, and a hand-off is no further operation of it
				s.Step()
			}
			s.posted.Store(false)
		})
	}
}

// NewGroup implements Runner.
func (s *Stepped) NewGroup() Group { return s.newGroup(nil) }

func (s *Stepped) newGroup(schedule func(func())) *steppedGroup {
	g := &steppedGroup{s: s, schedule: schedule}
	if schedule == nil {
		g.schedule = func(func()) { s.stepLater() }
		s.add(g.runOldest)
	}
	return g
}

// NewLoop implements Runner.
func (s *Stepped) NewLoop(step func() bool) Loop {
	l := &steppedLoop{steppedGroup: s.newGroup(s.InFlight)}
	l.step = func() bool { return l.running.Load() && step() }
	s.add(l.step)
	return l
}

// Threads implements Runner.
func (*Stepped) Threads(int) int { return 1 }

// Sleep implements Runner.
func (*Stepped) Sleep(time.Duration) {}

type steppedGroup struct {
	s        *Stepped
	schedule func(func())
	pending  []*func()
}

func (g *steppedGroup) Go(f func()) {
	g.s.mu.Lock()
	g.pending = append(g.pending, &f)
	g.s.mu.Unlock()
	g.schedule(func() { g.run(func(pending *func()) bool { return pending == &f }) })
}

func (g *steppedGroup) Wait() {
	for g.runOldest() {
	}
}

func (g *steppedGroup) runOldest() bool { return g.run(func(*func()) bool { return true }) }

// run calls the first pending function that matches, and reports whether there was one.
func (g *steppedGroup) run(match func(*func()) bool) bool {
	g.s.mu.Lock()
	i := slices.IndexFunc(g.pending, match)
	if i < 0 {
		g.s.mu.Unlock()
		return false
	}
	f := *g.pending[i]
	g.pending = slices.Delete(g.pending, i, i+1)
	g.s.mu.Unlock()
	f()
	return true
}

type steppedLoop struct {
	*steppedGroup
	step    func() bool
	running atomic.Bool
	event   *steppedEventLoop // nil until it is needed
}

func (l *steppedLoop) Complete() { l.Wait() }

func (l *steppedLoop) EventLoop(EventLoop) EventLoop {
	if l.event == nil {
		l.event = &steppedEventLoop{work: l.s.newGroup(nil), inFlight: l.steppedGroup}
	}
	return l.event
}

func (l *steppedLoop) Start() {
	l.running.Store(true)
	l.Wake()
}

func (l *steppedLoop) Wake() { l.s.stepLater() }

func (l *steppedLoop) Drive() {
	for l.step() || l.runOldest() || (l.event != nil && l.event.work.runOldest()) {
	}
}

func (l *steppedLoop) Stop() { l.running.Store(false) }
