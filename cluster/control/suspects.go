package control

import (
	"slices"
	"sync"
	"time"

	"kserver/cluster/metadata"
	"kserver/internal/clock"
)

// suspects tracks suspected brokers: those that closed a connection from this node and may be down.
// Clients that ask for leaders wait until the metadata names new leaders for the partitions of
// those brokers, because some clients keep a stale response for seconds (franz-go for 5 s).
//
//	add --the broker responds, is fenced or registers again, or suspicionTimeout passes--> remove
type suspects struct {
	clock clock.Clock
	image func() *metadata.MetadataImage
	await func(offset int64, done func(error)) // calls done when the published image reaches offset

	mu       sync.Mutex
	brokers  map[int32]suspicion
	waiting  []func() // called when no suspect is left
	watching bool     // a wait for the next metadata change is pending
}

type suspicion struct {
	epoch int64 // of the broker's registration
	stop  func()
}

// suspicionTimeout is the longest time that clients wait for new leaders. Elections take much less.
const suspicionTimeout = time.Second

// add marks a broker as suspected. It returns false if the broker is already suspected, fenced or
// not registered.
func (s *suspects) add(id int32) bool {
	b, ok := s.image().Broker(id)
	if !ok || b.Fenced {
		return false
	}
	s.mu.Lock()
	_, known := s.brokers[id]
	if !known {
		if s.brokers == nil {
			s.brokers = map[int32]suspicion{}
		}
		s.brokers[id] = suspicion{b.Epoch, s.clock.AfterFunc(suspicionTimeout, func() { s.remove(id) })}
	}
	s.mu.Unlock()
	s.watch()
	return !known
}

// watch removes each suspect that was fenced, removed or registered again. While other
// suspects remain, it runs again after the next metadata change.
func (s *suspects) watch() {
	image := s.image()
	s.mu.Lock()
	var cleared []int32
	for id, was := range s.brokers {
		if b, ok := image.Broker(id); !ok || b.Fenced || b.Epoch != was.epoch {
			cleared = append(cleared, id)
		}
	}
	again := !s.watching && len(cleared) < len(s.brokers)
	s.watching = s.watching || again
	s.mu.Unlock()
	slices.Sort(cleared)
	for _, id := range cleared {
		s.remove(id)
	}
	if again {
		s.await(image.Version+1, func(err error) {
			s.mu.Lock()
			s.watching = false
			s.mu.Unlock()
			if err == nil { // an error means that this node is shutting down
				s.watch()
			}
		})
	}
}

// remove stops suspecting a broker. If no suspect is left, it calls the waiters.
func (s *suspects) remove(id int32) {
	s.mu.Lock()
	was, ok := s.brokers[id]
	if !ok {
		s.mu.Unlock()
		return
	}
	was.stop()
	delete(s.brokers, id)
	var waiting []func()
	if len(s.brokers) == 0 {
		waiting, s.waiting = s.waiting, nil
	}
	s.mu.Unlock()
	for _, known := range waiting {
		known()
	}
}

// wait registers the callback known, which is called when no suspect is left. If no broker is
// suspected, wait returns false and does not call the callback.
func (s *suspects) wait(known func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.brokers) == 0 {
		return false
	}
	s.waiting = append(s.waiting, known)
	return true
}
