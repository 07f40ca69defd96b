package sim

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"kserver/cluster"
	"kserver/cluster/configs"
	"kserver/cluster/handlers"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/cluster/peer/peertest"
	"kserver/cluster/quota"
	"kserver/engine/vfs"
	"kserver/internal/serial"
)

// machine has a disk that stays; the rest lives from a start to a crash.
type machine struct {
	w    *world
	id   int32
	disk *vfs.Mem
	lost metadata.UUID // the log directory before, if its disk was replaced
	skew time.Duration // of its clock
	// shown is the newest version of the metadata that the node has shown from this disk, and owes the one that it must have
	// before it votes, after the disk was replaced or damaged.
	shown, owes int64
	// damaged says that the disk has damage, so the node may refuse to start. badChecksum says that the
	// checks have met it in a batch. They stand in for the scrub, which has a goroutine and is left out.
	damaged, badChecksum bool
	*running
}

// running is a node while it is up.
type running struct {
	*life
	*cluster.Node
	machine *machine
	fault   *vfs.Fault
	leaving bool
	doomed  bool // it loses power in one of its next writes
	closed  bool // its logs
	checked checked
	early   []func() // requests of clients that came before the node served
}

const (
	clientListener, controllerListener = "PLAINTEXT", "CONTROLLER"
	clientPort, controllerPort         = 9092, 9093
	dataDir                            = "/data"
)

// settings are those of each node, besides its id and the voters.
var settings = []string{
	"log.dirs", dataDir,
	"num.partitions", "2", "default.replication.factor", "3", "min.insync.replicas", "2",
	"offsets.topic.num.partitions", "2", "offsets.topic.replication.factor", "3",
	"transaction.state.log.num.partitions", "2", "transaction.state.log.replication.factor", "3",
	"share.coordinator.state.topic.num.partitions", "2", "share.coordinator.state.topic.replication.factor", "3",
	"group.consumer.session.timeout.ms", "6000", "group.consumer.min.session.timeout.ms", "6000",
	"group.share.session.timeout.ms", "6000", "group.share.min.session.timeout.ms", "6000",
	"group.streams.session.timeout.ms", "6000", "group.streams.min.session.timeout.ms", "6000",
	"group.streams.initial.rebalance.delay.ms", "500",
	"group.share.record.lock.duration.ms", "5000", "group.share.min.record.lock.duration.ms", "5000",
	"group.share.delivery.count.limit", "10",
	"replica.lag.time.max.ms", "3000", "broker.session.timeout.ms", "3000", "broker.heartbeat.interval.ms", "500",
}

// maxVoters is how many nodes are controllers, too. The others of a larger cluster are only brokers.
const maxVoters = 5

// parsed are the configurations of nodes: they are the same in all simulations.
var parsed sync.Map // of nodeOf to *configs.Broker

type nodeOf struct {
	id           int32
	nodes        int
	lost         metadata.UUID
	journalBytes int
}

func configOf(n nodeOf) *configs.Broker {
	if cfg, ok := parsed.Load(n); ok {
		return cfg.(*configs.Broker)
	}
	var voters []string
	for i := 1; i <= min(n.nodes, maxVoters); i++ {
		voters = append(voters, fmt.Sprintf("%d@node%d:%d", i, i, controllerPort))
	}
	list := []configs.Setting{
		configs.FlagSetting("node.id", fmt.Sprint(n.id)), configs.FlagSetting("controller.quorum.voters", strings.Join(voters, ",")),
		configs.FlagSetting("log.journal.max.bytes", fmt.Sprint(n.journalBytes)),
		configs.FlagSetting("listeners", fmt.Sprintf("%s://node%d:%d", clientListener, n.id, clientPort)),
	}
	for i := 0; i < len(settings); i += 2 {
		list = append(list, configs.FlagSetting(settings[i], settings[i+1]))
	}
	if n.id > maxVoters {
		list = append(list, configs.FlagSetting("process.roles", "broker"))
	}
	if !n.lost.IsZero() {
		list = append(list, configs.FlagSetting("lost.log.dirs", n.lost.String()))
	}
	cfg, err := configs.ParseBroker(list...)
	if err != nil {
		panic(err)
	}
	if n.lost.IsZero() {
		parsed.Store(n, cfg)
	}
	return cfg
}

func (m *machine) up() bool { return m.running != nil }

// start begins another life of the node.
func (m *machine) start() {
	w := m.w
	r := &running{life: &life{w: w, node: m.id, skew: m.skew}, machine: m, fault: vfs.NewFault(m.disk)}
	m.running = r
	w.note("node %d starts", m.id)
	w.checks.ran[m.id] = true
	m.disk.SetClock(r.Now)
	var err error
	r.Node, err = cluster.NewNode(cluster.Config{
		Broker: configOf(nodeOf{m.id, len(w.machines), m.lost, w.journalBytes}), Logger: w.logger(m.id), FS: r.fault, DisableWarm: true,
	}, cluster.Environment{
		Endpoints: map[string]handlers.Endpoint{clientListener: {Host: fmt.Sprint("node", m.id), Port: clientPort}},
		Do:        func(_ int64, f func()) { r.AfterFunc(w.upTo(time.Millisecond), f) },
		Peers: func(disconnected func(peer.Node, string)) peer.Client {
			return peers{w.net.Add(m.id, peertest.Machine{
				Accept:       func(_, port int32) (peertest.Handler, func()) { return r.accept(port) },
				Disconnected: func(to peer.Node, class string) { r.run(func() { disconnected(to, class) }) },
			}), r.life}
		},
		Connections: quota.NewConnections(), Configure: func(*configs.Network) {},
		Clock: r.life, Executor: func() serial.Executor { return r.executor(100 * time.Microsecond) }, Random: r.life,
		Disks: r.executor(3 * time.Millisecond),
	})
	if err != nil {
		if r.fault.Crashed() {
			return // afterEvent sees it
		}
		if m.damaged {
			w.note("node %d refuses to start: %v", m.id, err)
			m.crash(false)
			return
		}
		w.failf("node %d does not start: %w", m.id, err)
	}
	r.Start()
}

// serves reports whether clients may come.
func (r *running) serves() bool {
	select {
	case <-r.Serving():
		return true
	default:
		return false
	}
}

// admit serves the clients that came too early, once the node serves.
func (r *running) admit() {
	if len(r.early) == 0 || !r.serves() {
		return
	}
	for _, handle := range r.early {
		r.AfterFunc(0, handle)
	}
	r.early = nil
}

// leave stops the node as an administrator does, and leaves the disk clean.
func (r *running) leave() {
	if r.leaving {
		return
	}
	r.leaving = true
	r.w.note("node %d leaves", r.machine.id)
	r.w.checks.ran[r.machine.id] = true
	r.Leave(func() {
		r.CloseThen(func(err error) {
			r.closed = true
			if err != nil && !r.fault.Crashed() {
				r.w.failf("node %d does not stop: %w", r.machine.id, err)
			}
			r.AfterFunc(0, func() { r.machine.crash(false) })
		})
	})
}

// maxDown is the longest time that a node is down.
const maxDown = 4 * time.Second

// crash has the node die, and begins another life a while later.
func (m *machine) crash(power bool) {
	m.die(power)
	m.w.AfterFunc(m.w.upTo(maxDown), func() {
		if !m.up() {
			m.start()
		}
	})
}

// die ends the life of the node. With power it loses what was not synced.
func (m *machine) die(power bool) {
	m.w.note("node %d dies, power loss %t", m.id, power)
	m.over, m.running = true, nil
	m.w.net.Crash(m.id)
	if power {
		m.disk = m.disk.Crash(m.w.rand.Uint64())
	} else {
		m.disk = m.disk.Kill()
	}
}
