package sim

import (
	"slices"
	"time"
)

// fault is a failure or an operator action.
type fault struct {
	name string
	// local means that the fault must not get any other broker fenced.
	local bool
	// begin injects the fault on a machine, and reports whether that was possible.
	begin func(w *world, m *machine) bool
}

// maxStall is the longest time that a process, a thread or a disk stalls.
const maxStall = 12 * time.Second

// faults lists all faults that a history may contain.
var faults = []fault{
	{"power loss", true, func(w *world, m *machine) bool { return m.ifUp(func() { m.crash(true) }) }},
	{"power loss everywhere", false, func(w *world, _ *machine) bool {
		for _, m := range w.machines {
			m.ifUp(func() { m.crash(true) })
		}
		return true
	}},
	{"power loss in a write", false, func(w *world, m *machine) bool {
		return m.ifUp(func() {
			m.doomed = true
			m.fault.CrashAfter(1 + w.rand.IntN(30))
		})
	}},
	{"power loss between frames", false, (*world).losePowerBetweenFrames},
	{"kill", true, func(w *world, m *machine) bool { return m.ifUp(func() { m.crash(false) }) }},
	{"long outage", false, func(w *world, m *machine) bool {
		return m.ifUp(func() {
			m.die(false)
			m.startIn(w.upTo(maxOutage))
		})
	}},
	{"controlled stop", true, func(w *world, m *machine) bool { return m.ifUp(m.leave) }},
	{"process freezes", true, func(w *world, m *machine) bool { return m.ifUp(func() { m.freeze(w.stallTime()) }) }},
	{"thread stalls", false, func(w *world, m *machine) bool { return m.ifUp(func() { m.stallThread(w.stallTime()) }) }},
	{"disk hangs", true, func(w *world, m *machine) bool { return m.ifUp(func() { m.hangDisk(w.stallTime()) }) }},
	{slowDisk, true, func(w *world, m *machine) bool {
		return m.ifUp(func() { m.slowDownDisk(20*time.Millisecond+w.upTo(130*time.Millisecond), w.slowTime()) })
	}},
	{"new disk", false, func(w *world, m *machine) bool { return w.harmDisk(m, m.replaceDisk) }},
	{"damaged log", false, func(w *world, m *machine) bool { return w.harmDisk(m, m.damageLog) }},
	{"old copy of a disk", false, func(w *world, m *machine) bool { return w.revertDisk(m, w.chance(0.5)) }},
	{"flipped byte", false, (*world).flipByte},

	{"cut off", false, func(w *world, m *machine) bool {
		w.net.Isolate(m.id)
		return true
	}},
	{"cut one way", false, func(w *world, m *machine) bool {
		other := pick(w, w.machines...)
		if other != m {
			w.net.Cut(m.id, other.id)
		}
		return other != m
	}},
	{"cut from the controller", false, func(w *world, m *machine) bool {
		c := w.controller()
		if c == nil || c == m {
			return false
		}
		w.net.Cut(m.id, c.id)
		w.net.Cut(c.id, m.id)
		return true
	}},
	{"connections break", false, func(w *world, _ *machine) bool {
		w.net.SetLoss(w.rand.Float64() / 20)
		return true
	}},
	{"slow network", false, func(w *world, _ *machine) bool {
		w.net.SetDelay(0, time.Millisecond+w.upTo(200*time.Millisecond))
		return true
	}},
	{slowLink, true, func(w *world, m *machine) bool { // on top of the longest Latency, it would exceed the timeouts
		return w.shape.Latency <= 50*time.Millisecond &&
			m.ifUp(func() { m.slowDownLink(10*time.Millisecond+w.upTo(65*time.Millisecond), w.slowTime()) })
	}},

	{"rolling restart", false, (*world).restartAll},
	{"discard a replica", false, (*world).discardReplica},
	{"maintenance", false, (*world).maintain},
	{"move between log directories", false, (*world).moveBetweenDirs},
	addNode,
	{"remove a node", false, (*world).removeNode},
	loseBroker,
	{"remove and add a voter", false, (*world).replaceVoter},
	{"unregister", true, (*world).unregister},
	{"re-create a topic", false, (*world).recreateTopic},
	{adminBurst, true, (*world).burst},
	{"new group", false, (*world).newGroup},
}

var (
	addNode    = fault{"add a node", false, (*world).addNode}
	loseBroker = fault{"lose a broker", false, (*world).loseBroker}
)

// drawFaults chooses the kinds of faults for one history. Leaving some out makes the others coincide
// more often (swarm testing).
func (w *world) drawFaults() (possible []fault) {
	for share := pick(w, 0.25, 0.5, 1); len(possible) < 3; {
		possible = slices.DeleteFunc(slices.Clone(faults), func(fault) bool { return !w.chance(share) })
	}
	if w.shape.Balances { // give the balancer work
		possible = append(possible, addNode, loseBroker)
	}
	if w.shape.Tiered {
		possible = append(possible, storeFaults...)
	}
	return possible
}

// stallTime returns a random stall duration.
func (w *world) stallTime() time.Duration { return w.upTo(pick(w, maxStall/4, maxStall)) }

// fail injects a fault on a random node, with a bias towards the active controller.
func (w *world) fail(f fault) {
	if w.chance(0.15) {
		w.heal()
	}
	alone := f.local && w.chance(0.08) && w.calm()
	m := pick(w, w.withRole(combined)...)
	if c := w.controller(); c != nil && !c.retired && w.chance(0.15) {
		m = c
	}
	w.note("node %d: %s", m.id, f.name)
	if f.begin(w, m) {
		w.counts.Faults[f.name]++
	}
	if alone {
		w.watchAlone(f, m)
	}
	w.settled = false
}

// watchAlone waits for the end of a fault while it is the only one. No other broker may be fenced, and
// admin requests must not cause an election.
func (w *world) watchAlone(f fault, m *machine) {
	elections := w.counts.Elections
	w.checks.onlyFault = m
	w.watchHungDisk(m)
	if (f.name == slowDisk || f.name == slowLink) && m.up() && !w.flipped {
		w.watchSlowNode(m)
	}
	w.run(time.Second, nil)
	w.await(maxStall, func() bool { return !m.troubled() })
	w.run(time.Second, nil)
	w.checks.onlyFault = nil
	if f.name == adminBurst && w.counts.Elections > elections {
		w.failf("admin requests cause an election of the controller")
	}
}

// calmTime is how long calm waits for the cluster to become healthy.
const calmTime = 10 * time.Second

// calm ends all faults, holds back admin requests until the caller clears w.settled, and reports
// whether the cluster has become healthy (see whole).
func (w *world) calm() bool {
	if w.procedure != "" {
		return false
	}
	w.settled = true
	w.relieve()
	w.run(time.Second, nil) // let requests that a network partition delayed arrive
	return w.await(calmTime, w.whole)
}

// relieve heals the network and starts the nodes that are down. Stalls end by themselves.
func (w *world) relieve() {
	w.heal()
	for _, m := range w.withRole(combined) {
		if m.up() && m.doomed {
			m.die(true)
		}
		if !m.up() {
			m.start()
		}
	}
}

// heal ends all faults of the network and the object store.
func (w *world) heal() {
	if w.store != nil {
		w.store.heal()
	}
	w.net.Heal()
	w.net.SetLoss(0)
	w.net.SetDelay(50*time.Microsecond, 2*time.Millisecond)
}
