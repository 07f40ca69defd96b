package sim

import (
	"errors"
	"time"

	"kserver/cluster"
	"kserver/cluster/api/handlers"
	"kserver/cluster/api/quota"
	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/cluster/peer/peertest"
	"kserver/cluster/transport"
	"kserver/engine/objstore"
	"kserver/engine/vfs"
)

// machine is the host of a node. Its disk survives crashes; running lasts from a start to a crash.
type machine struct {
	w      *world
	id     int32
	role   role
	tuning tuning // changes only while the node is down
	disk   *vfs.Mem
	lost   []string      // ids of the previous log directories, if the disk was replaced
	skew   time.Duration // of its clock
	// overrides are settings that only this node has.
	overrides settings
	// volumes divides the disk into one volume for each log directory, in a history with incidents. deadDir is
	// the log directory whose volume fails all operations, or "".
	volumes  []volume
	deadDir  string
	rackless bool // the node's settings lack broker.rack so far
	// shown is the newest metadata version that the node has published from this disk. owes is the
	// version that it must have before it votes again, after the disk was replaced or damaged.
	shown, owes int64
	// damaged is set while the disk has injected damage, so the node may refuse to start. badChecksum
	// is set when the checks find the damage in a batch. The checks replace the scrubber, which needs
	// its own goroutine and does not run here.
	damaged, badChecksum bool
	// draining is set while the operator removes the node, and retired once it must stay down.
	draining, retired bool
	diedAt            time.Time
	afterStop         func() // the operator's action for the next time the node is down
	cancelStart       func() // cancels the pending start
	*running
}

// running is a node while it is up.
type running struct {
	*life
	*cluster.Node
	machine  *machine
	fault    *vfs.Fault
	unsynced bool // tuning.Unsynced of this life
	leaving  bool
	doomed   bool // it loses power in one of its next writes
	closed   bool // its logs were closed
	checked  checked
	frames   frames
	sources  []int32                 // the ids of its links' clients in the network of the other cluster
	applying *metadata.MetadataImage // the image that the node has begun to apply since the last check
	early    []func()                // client requests that arrived before the node was serving
}

func (m *machine) up() bool { return m.running != nil }

// start begins another life of the node.
func (m *machine) start() {
	if m.open(); m.up() {
		m.Start()
	}
}

// journalDir is log.journal.dir.
const journalDir = "/journals"

// open opens the node's disk, unless that is damaged. The node does not join the cluster yet.
func (m *machine) open() {
	w := m.w
	r := &running{life: &life{w: w, node: m.id, skew: m.skew}, machine: m, fault: vfs.NewFault(m.disk), unsynced: m.tuning.Unsynced}
	m.running = r
	m.cancelPendingStart()
	r.fault.AddRule(vfs.Rule{Op: vfs.OpSync, When: r.syncs})
	r.disks = r.executor(3 * time.Millisecond)
	w.note("node %d starts as %s with %+v", m.id, m.role, m.tuning)
	w.checks.ran[m.id] = true
	m.disk.SetClock(r.Now)
	if w.shape.JournalBytes > 0 && w.shape.JournalAway {
		if err := errors.Join(m.disk.MkdirAll(journalDir), m.disk.SyncDir("/")); err != nil {
			w.failf("node %d: %w", m.id, err)
		}
	}
	var store objstore.Store
	if w.store != nil {
		store = w.store.mountOn(m)
	}
	var disk vfs.FS = r.fault
	if m.volumes != nil {
		m.mount()
		m.failDeadDir()
		disk = watchedDisk{disk, r}
	}
	if w.wrapDisk != nil {
		disk = w.wrapDisk(disk)
	}
	var err error
	r.Node, err = cluster.NewNode(cluster.Config{
		Broker: m.config(), Logger: w.logger(m.id), FS: disk, DisableWarm: true,
	}, cluster.Environment{
		Endpoints:  map[string]handlers.Endpoint{clientListener: {Host: m.host(), Port: clientPort}},
		Controller: handlers.Endpoint{Host: m.host(), Port: controllerPort},
		Do:         func(_ int64, f func()) { r.AfterFunc(w.upTo(time.Millisecond), f) },
		Peers: func(hooks transport.Hooks) peer.Pool {
			return peers{w.net.Add(m.id, peertest.Machine{
				Accept: r.accept,
				Disconnected: func(to peer.Node, class string) {
					if to.Host != "" { // see peers.Send
						r.run(func() { hooks.Disconnected(to, class) })
					}
				},
			}), r.life}
		},
		Connections: quota.NewConnections(), Configure: func(*configs.Network) {},
		Clock: r.life, Executor: r.thread, Yield: r.yield, Random: r.life, Sources: r.connect,
		Publishing: func(image *metadata.MetadataImage) { r.applying = image },
		Disks:      r.disks, SlowDevice: r.slowDevice(), Limits: w.shape.Limits, Store: store, NoTail: w.noTail,
	})
	if errors.Is(err, cluster.ErrRestart) && !r.fault.Crashed() {
		r.closed = true
		m.die(false)
		m.open()
		return
	}
	if err != nil {
		if m.damaged {
			w.note("node %d refuses to start: %v", m.id, err)
			m.die(false)
			return
		}
		w.failf("node %d does not start: %w", m.id, err)
	}
}

// ifUp does something to a node that is up and is not stopping, and reports whether it did.
func (m *machine) ifUp(do func()) bool {
	if !m.up() || m.leaving {
		return false
	}
	do()
	return true
}

// troubled reports whether the node is down, is about to stop, or had any stall within the last
// second, whose effects may not be committed yet.
func (m *machine) troubled() bool {
	return !m.up() || m.leaving || m.doomed || m.stalled.Add(time.Second).After(m.w.Now())
}

// serves reports whether the node accepts client requests.
func (r *running) serves() bool {
	select {
	case <-r.Serving():
		return true
	default:
		return false
	}
}

// admit handles the queued client requests, once the node serves.
func (r *running) admit() {
	if len(r.early) == 0 || !r.serves() {
		return
	}
	for _, handle := range r.early {
		r.AfterFunc(0, handle)
	}
	r.early = nil
}

// leave performs a controlled shutdown, which leaves the disk clean.
func (r *running) leave() {
	if r.leaving {
		return
	}
	r.leaving = true
	r.w.note("node %d begins a controlled shutdown", r.machine.id)
	r.w.checks.ran[r.machine.id] = true
	r.Leave(func() {
		r.CloseThen(func(err error) {
			r.closed = true
			if err != nil && !r.fault.Crashed() && r.machine.deadDir == "" {
				r.w.failf("node %d does not stop: %w", r.machine.id, err)
			}
			r.AfterFunc(0, func() { r.machine.crash(false) })
		})
	})
}

// maxDown is the longest time that a node is down, except in a long outage of up to maxOutage.
const maxDown, maxOutage = 4 * time.Second, 20 * time.Second

// crash kills the node, and starts it again a while later.
func (m *machine) crash(power bool) {
	m.startIn(m.w.upTo(maxDown))
	m.die(power)
}

// startIn starts the node after d, in place of any other pending start.
func (m *machine) startIn(d time.Duration) {
	m.cancelPendingStart()
	m.cancelStart = m.w.AfterFunc(d, func() {
		if !m.up() && !m.retired {
			m.start()
		}
	})
}

func (m *machine) cancelPendingStart() {
	if m.cancelStart != nil {
		m.cancelStart()
	}
}

// die ends the node's life. If power is true, this is a power loss, and unsynced data is lost.
func (m *machine) die(power bool) {
	m.w.note("node %d dies, power loss %t", m.id, power)
	switch {
	case m.closed && !m.fault.Crashed():
	case m.unsynced:
		m.w.checks.suspectAll(m.id, crashedUnsynced)
	default:
		m.w.checks.suspectAll(m.id, crashed)
	}
	if !m.closed {
		m.w.checks.suspectFlipped(m.id)
	}
	m.countBalancerMoves()
	m.abandonLinks()
	m.over, m.running, m.diedAt = true, nil, m.w.Now()
	m.w.net.Crash(m.id)
	if power {
		m.disk = m.disk.Crash(m.w.rand.Uint64())
	} else {
		m.disk = m.disk.Kill()
	}
	if do := m.afterStop; do != nil {
		m.afterStop = nil
		do()
	}
}
