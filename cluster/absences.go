package cluster

import (
	"slices"
	"sync"
	"time"

	"kserver/cluster/metadata"
	"kserver/internal/clock"
)

// absences tracks suspected brokers: those that closed a connection from this node and may be down.
// Clients that ask for leaders wait until the metadata names new leaders for the partitions of
// those brokers, because some clients keep a stale response for seconds (franz-go for 5 s).
//
//	begin --the broker responds, is fenced or registers again, or absencePatience passes--> end
type absences struct {
	clock clock.Clock
	image func() *metadata.MetadataImage
	await func(offset int64, done func(error)) // calls done when the published image reaches offset

	mu       sync.Mutex
	missing  map[int32]absence
	waiting  []func() // called when the last absence ends
	watching bool     // a wait for the next metadata change is pending
}

type absence struct {
	epoch int64 // of the broker's registration
	stop  func()
}

// absencePatience is the longest time that clients wait for new leaders. Elections take much less.
const absencePatience = time.Second

// begin marks a broker as suspected. It returns false if the broker is already suspected, fenced or
// not registered.
func (a *absences) begin(id int32) bool {
	b, ok := a.image().Broker(id)
	if !ok || b.Fenced {
		return false
	}
	a.mu.Lock()
	_, known := a.missing[id]
	if !known {
		if a.missing == nil {
			a.missing = map[int32]absence{}
		}
		a.missing[id] = absence{b.Epoch, a.clock.AfterFunc(absencePatience, func() { a.end(id) })}
	}
	a.mu.Unlock()
	a.watch()
	return !known
}

// watch ends the absence of each broker that was fenced, removed or registered again. While other
// absences remain, it runs again after the next metadata change.
func (a *absences) watch() {
	image := a.image()
	a.mu.Lock()
	var over []int32
	for id, was := range a.missing {
		if b, ok := image.Broker(id); !ok || b.Fenced || b.Epoch != was.epoch {
			over = append(over, id)
		}
	}
	again := !a.watching && len(over) < len(a.missing)
	a.watching = a.watching || again
	a.mu.Unlock()
	slices.Sort(over)
	for _, id := range over {
		a.end(id)
	}
	if again {
		a.await(image.Version+1, func(err error) {
			a.mu.Lock()
			a.watching = false
			a.mu.Unlock()
			if err == nil { // an error means that this node is shutting down
				a.watch()
			}
		})
	}
}

// end stops suspecting a broker. If it was the last one, end calls the waiters.
func (a *absences) end(id int32) {
	a.mu.Lock()
	was, ok := a.missing[id]
	if !ok {
		a.mu.Unlock()
		return
	}
	was.stop()
	delete(a.missing, id)
	var waiting []func()
	if len(a.missing) == 0 {
		waiting, a.waiting = a.waiting, nil
	}
	a.mu.Unlock()
	for _, known := range waiting {
		known()
	}
}

// wait registers known to be called when the last absence ends. If no broker is suspected, it
// returns false and does not call known.
func (a *absences) wait(known func()) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.missing) == 0 {
		return false
	}
	a.waiting = append(a.waiting, known)
	return true
}
