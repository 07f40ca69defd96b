package purgatory

import (
	"sync"
	"sync/atomic"
)

// Watcher is woken by a partition it watches.
type Watcher interface {
	// Signal reports a change in the partition that token identifies. It returns true if the watcher
	// needs no more signals. It runs on the signalling goroutine and must not block.
	Signal(token int32) (done bool)
}

// Watchers is the set of watchers of one partition.
type Watchers struct {
	signals atomic.Uint64
	mu      sync.Mutex
	list    []watch
}

type watch struct {
	w     Watcher
	token int32
}

// Watch adds w. The caller checks its condition once more afterwards: a change before Watch returned
// may not have been signalled.
func (s *Watchers) Watch(w Watcher, token int32) {
	s.mu.Lock()
	s.list = append(s.list, watch{w, token})
	s.mu.Unlock()
}

// Signals returns the number of Signal calls that have started. A caller has missed no signal if it
// reads the count before it reads the watched state, and finds the same count after Watch.
func (s *Watchers) Signals() uint64 { return s.signals.Load() }

// Forget removes w, which had the given token. It is a no-op when w is gone.
func (s *Watchers) Forget(w Watcher, token int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.list {
		if s.list[i] == (watch{w, token}) {
			last := len(s.list) - 1
			s.list[i] = s.list[last]
			s.list[last] = watch{}
			s.list = s.list[:last]
			return
		}
	}
}

// Signal wakes every watcher and drops those that are done. The lock is held
// meanwhile, so Watcher.Signal must not call Watch or Forget of this set.
func (s *Watchers) Signal() {
	s.signals.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	kept := s.list[:0]
	for _, e := range s.list {
		if !e.w.Signal(e.token) {
			kept = append(kept, e)
		}
	}
	clear(s.list[len(kept):])
	s.list = kept
}

// Len is the number of watchers.
func (s *Watchers) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.list)
}
