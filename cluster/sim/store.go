package sim

import (
	"slices"
	"strings"
	"time"

	"kserver/engine/objstore/objstoretest"
)

// store is the object store of a cluster with tiered storage, and the faults that it has now.
type store struct {
	*objstoretest.Store
	w *world
	// failures is the probability that a call fails, and latency is the longest time that a call takes.
	failures float64
	latency  time.Duration
	// unreachable holds the nodes whose calls all fail.
	unreachable map[int32]bool
	// denied is a prefix of the keys that cannot be written, or empty.
	denied string
	// unmounted holds the nodes that find an empty directory in place of the store, from their next start.
	unmounted map[int32]bool
	// victim is the life of a node that is killed after one of its next writes. dying is set from that
	// write until the node is down.
	victim *running
	dying  bool
	// altered holds the objects that have a flipped bit for now.
	altered map[string]bool
	// changed is set by each write or deletion, until the checks have looked at the bucket. Their own
	// calls, while inspected is set, have no faults. deleted is like changed, for deletions alone.
	changed, deleted, inspected bool
}

const (
	// storeLatency is the longest time that a call takes without a fault.
	storeLatency = 20 * time.Millisecond
	// maxLate is the longest time between a failed write and its effect.
	maxLate = 15 * time.Second
)

// deniedPrefixes are the parts of the bucket that a policy may close.
var deniedPrefixes = []string{"backup/metadata/", "backup/topics/", "topics/"}

// storeFaults are added to the faults of a history with tiered storage.
var storeFaults = []fault{
	{"store calls fail", true, func(w *world, _ *machine) bool {
		w.store.failures = pick(w, 0.05, 0.2, 0.5)
		return true
	}},
	{"store is down", true, func(w *world, _ *machine) bool {
		w.store.failures = 1
		return true
	}},
	{"slow store", true, func(w *world, _ *machine) bool {
		w.store.latency = pick(w, time.Second, maxStall/2)
		return true
	}},
	{"cut from the store", true, func(w *world, m *machine) bool {
		w.store.unreachable[m.id] = true
		return m.role.broker()
	}},
	{"writes are denied", true, func(w *world, _ *machine) bool {
		w.store.denied = pick(w, deniedPrefixes...)
		return true
	}},
	{"kill in an upload", false, func(w *world, _ *machine) bool {
		m := w.tieredLeader()
		return m != nil && m.ifUp(func() { w.store.victim, w.store.dying = m.running, false })
	}},
	{"uploader is cut off", false, func(w *world, _ *machine) bool { // it reaches the store, and does not learn of its successor
		m := w.tieredLeader()
		return m != nil && m.ifUp(func() { w.net.Isolate(m.id) })
	}},
	{"store is not mounted", true, func(w *world, m *machine) bool {
		return m.role.broker() && w.checks.newest.StoreID() != "" && m.ifUp(func() {
			w.store.unmounted[m.id] = true
			m.crash(w.chance(0.5))
		})
	}},
	{"altered object", true, func(w *world, _ *machine) bool { return w.store.alter() }},
}

func (w *world) newStore() *store {
	s := &store{Store: objstoretest.New(w.Now), w: w, unreachable: map[int32]bool{}, unmounted: map[int32]bool{},
		altered: map[string]bool{}}
	s.SetFaults(s.call)
	return s
}

// heal ends the faults of the store. Late writes still arrive, and altered objects are restored in time.
func (s *store) heal() {
	s.failures, s.latency, s.denied = 0, storeLatency, ""
	clear(s.unreachable)
	clear(s.unmounted)
	if !s.dying {
		s.victim = nil
	}
}

// call chooses the fault of a call. One goroutine runs everything, so the call cannot block: it takes
// effect at once, and its executor is blocked afterwards.
func (s *store) call(op objstoretest.Op, key string) objstoretest.Fault {
	if s.inspected {
		return objstoretest.None
	}
	w, m := s.w, s.caller(op, key)
	if until := w.Now().Add(w.upTo(s.latency)); until.After(m.current.blocked) {
		m.current.blocked = until
	}
	writes := op == objstoretest.Put || op == objstoretest.Delete
	fault := objstoretest.None
	switch {
	case s.unreachable[m.id] || s.failures == 1 || m.running == s.victim && s.dying,
		writes && s.denied != "" && strings.HasPrefix(key, s.denied):
		fault = objstoretest.FailBefore
	case m.running == s.victim && writes && w.chance(0.4):
		s.dying = true
		m.AfterFunc(0, func() { m.crash(false) })
		fault = pick(w, objstoretest.FailAfter, objstoretest.Late)
	case w.chance(s.failures):
		fault = pick(w, objstoretest.FailBefore, objstoretest.FailAfter, objstoretest.Late)
	}
	if writes {
		s.changed, s.deleted = true, s.deleted || op == objstoretest.Delete
	}
	if writes && fault == objstoretest.Late {
		w.AfterFunc(w.upTo(pick(w, time.Second, maxLate)), s.deliverLate)
	}
	if writes || fault != objstoretest.None {
		w.note("node %d: %s %s: %s", m.id, op, key, [...]string{"done", "fails", "fails after its effect", "is late"}[fault])
	}
	return fault
}

// caller returns the node that is calling the store. It must do so on an executor that may block.
func (s *store) caller(op objstoretest.Op, key string) *machine {
	at := slices.IndexFunc(s.w.machines, func(m *machine) bool { return m.up() && m.current != nil && m.current != m.disks })
	if at < 0 {
		s.w.failf("a timer, an event loop or the committer waits for the store: %s %s", op, key)
	}
	return s.w.machines[at]
}

func (s *store) deliverLate() {
	if n := s.DeliverLate(); n > 0 {
		s.w.note("%d late writes reach the store", n)
		s.changed, s.deleted = true, true
	}
}

// alter flips a bit in some of the objects that hold records or their indexes, and restores them later.
func (s *store) alter() (altered bool) {
	for _, key := range s.Keys("topics/") {
		if s.altered[key] || !strings.HasSuffix(key, ".log") && !strings.HasSuffix(key, ".index") || !s.w.chance(0.3) {
			continue
		}
		position := s.w.rand.Int64()
		s.altered[key], altered = true, s.Alter(key, position) || altered
		s.w.AfterFunc(s.w.upTo(maxStall), func() {
			s.Alter(key, position)
			delete(s.altered, key)
		})
	}
	return altered
}
