package sim

import "time"

// fault is something that goes wrong.
type fault struct {
	name string
	// begin does it to a machine, and reports whether it could.
	begin func(w *world, m *machine) bool
}

// faults are all that a history may have.
var faults = []fault{
	{"power loss", func(w *world, m *machine) bool { return w.stop(m, func() { m.crash(true) }) }},
	{"power loss everywhere", func(w *world, _ *machine) bool {
		for _, m := range w.machines {
			w.stop(m, func() { m.crash(true) })
		}
		return true
	}},
	{"power loss in a write", func(w *world, m *machine) bool {
		return w.stop(m, func() {
			m.doomed = true
			m.fault.CrashAfter(1 + w.rand.IntN(30))
		})
	}},
	{"kill", func(w *world, m *machine) bool { return w.stop(m, func() { m.crash(false) }) }},
	{"controlled stop", func(w *world, m *machine) bool { return w.stop(m, m.leave) }},
	{"standstill", func(w *world, m *machine) bool {
		if m.up() {
			m.asleep = w.Now().Add(w.upTo(5 * time.Second))
		}
		return m.up()
	}},
	{"new disk", func(w *world, m *machine) bool { return w.harmDisk(m, m.replaceDisk) }},
	{"damaged log", func(w *world, m *machine) bool { return w.harmDisk(m, m.damageLog) }},
	{"cut off", func(w *world, m *machine) bool {
		w.net.Isolate(m.id)
		return true
	}},
	{"cut one way", func(w *world, m *machine) bool {
		w.net.Cut(m.id, w.other(m).id)
		return true
	}},
	{"cut from the controller", func(w *world, m *machine) bool {
		if !m.up() {
			return false
		}
		leader := m.Requests().Quorum().Leader
		w.net.Cut(m.id, leader)
		w.net.Cut(leader, m.id)
		return leader > 0 && leader != m.id
	}},
	{"network heals", func(w *world, m *machine) bool {
		w.heal()
		return true
	}},
	{"connections break", func(w *world, m *machine) bool {
		w.net.SetLoss(w.rand.Float64() / 20)
		return true
	}},
	{"slow network", func(w *world, m *machine) bool {
		w.net.SetDelay(0, time.Millisecond+w.upTo(200*time.Millisecond))
		return true
	}},
}

// stop ends a node that is up, now or soon. It comes back by itself.
func (w *world) stop(m *machine, stop func()) bool {
	if !m.up() || m.leaving {
		return false
	}
	stop()
	return true
}

// other is another machine of the cluster.
func (w *world) other(m *machine) *machine {
	return w.machines[(int(m.id)+w.rand.IntN(len(w.machines)-1))%len(w.machines)]
}

// heal ends what is wrong with the network.
func (w *world) heal() {
	w.net.Heal()
	w.net.SetLoss(0)
	w.net.SetDelay(50*time.Microsecond, 2*time.Millisecond)
}

// fail has something go wrong.
func (w *world) fail() {
	f := faults[w.rand.IntN(len(faults))]
	m := w.machines[w.rand.IntN(len(w.machines))]
	w.note("node %d: %s", m.id, f.name)
	if f.begin(w, m) {
		w.counts.Faults[f.name]++
	}
}
