package control

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// sharedThreads finds out whether one hung disk has blocked a thread that the other disks need too. Appends
// cannot do that (engine/internal/disk/isolation.go), but rarer work can, such as loading a log.
type sharedThreads struct {
	mu      sync.Mutex
	threads []*sharedThread
	until   atomic.Pointer[time.Time] // up to which the last finding of a blocked thread holds; nil before the first
}

type sharedThread struct {
	post    func(func())
	posted  time.Time // when the last probe was
	waiting atomic.Bool
}

func (s *sharedThreads) add(post func(func())) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.threads = append(s.threads, &sharedThread{post: post})
}

// check posts a probe to each thread that has run its last one, and reports whether any counts as blocked. It is
// called several times in each stall timeout while a disk hangs.
func (s *sharedThreads) check(now time.Time, stallTimeout time.Duration) bool {
	s.mu.Lock()
	overdue := func(t *sharedThread) bool { return t.waiting.Load() && now.Sub(t.posted) >= stallTimeout/2 }
	if slices.ContainsFunc(s.threads, overdue) {
		s.until.Store(new(now.Add(stallTimeout)))
	}
	var idle []*sharedThread
	for _, t := range s.threads {
		if !t.waiting.Swap(true) {
			t.posted, idle = now, append(idle, t)
		}
	}
	s.mu.Unlock()
	for _, t := range idle {
		t.post(func() { t.waiting.Store(false) })
	}
	return s.blocked(now)
}

func (s *sharedThreads) blocked(now time.Time) bool {
	until := s.until.Load()
	return until != nil && now.Before(*until)
}
