package link

import (
	"io"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/coordinator/group"
	"kserver/cluster/coordinator/txn"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/cluster/replica"
	"kserver/internal/clock"
	"kserver/internal/serial"
	"kserver/protocol/operations"
)

// Control is the control plane of the node; see control.Plane.
type Control interface {
	Ask(class string, req kmsg.Request, timeout time.Duration, done func(kmsg.Response, error))
	Await(offset int64, done func(error))
	BrokerNode(id int32) (peer.Node, bool)
	EnsureTopic(name string, done func(error))
}

// Config configures a Manager. All fields are required.
type Config struct {
	NodeID       int32
	Control      Control
	Replicas     *replica.Manager
	Groups       *group.Coordinator
	Transactions *txn.Coordinator
	// Settings returns the current settings of this broker.
	Settings func() *configs.Broker
	// Peers reaches the other brokers, and Connect a source.
	Peers   peer.Client
	Connect Connector

	Clock    clock.Clock
	Majority *clock.Majority
	Executor func() serial.Executor
	Random   io.Reader
	Logger   *slog.Logger
}

// Manager runs this broker's part of all links. Any goroutine may call its methods, and none blocks.
type Manager struct {
	cfg       Config
	published atomic.Pointer[metadata.MetadataImage]
	outdated  atomic.Bool // a call of reconcile is posted
	used      atomic.Bool // anything was posted
	closed    atomic.Bool
	links     atomic.Pointer[[]*link]                   // by name; only the executor replaces the list
	mirrors   atomic.Pointer[map[metadata.UUID]*mirror] // of all links; only the executor replaces the map

	// Owned by the executor.
	requests  serial.Tasks
	serving   int                        // the number of operators' requests among them
	disks     map[string]serial.Executor // for the calls that block on a log directory
	held      []*Batch                   // their verdict was holdBatch, or they wait for a quota
	holdTimer serial.Timer
}

// NewManager returns a Manager without links.
func NewManager(cfg Config) *Manager {
	m := &Manager{cfg: cfg, requests: serial.Tasks{Clock: cfg.Clock, Executor: cfg.Executor()}, disks: map[string]serial.Executor{}}
	m.published.Store(metadata.NewImage(""))
	m.links.Store(new([]*link))
	m.mirrors.Store(new(map[metadata.UUID]*mirror))
	m.holdTimer = serial.Timer{Clock: cfg.Clock, Executor: m.requests.Executor}
	return m
}

// Publish takes an image that the replicas have applied.
func (m *Manager) Publish(image *metadata.MetadataImage) {
	if before := m.published.Swap(image); (before.HasLinks() || image.HasLinks()) && !m.outdated.Swap(true) {
		m.post(m.reconcile)
	}
}

func (m *Manager) post(f func()) {
	m.used.Store(true)
	m.requests.Executor.Post(f)
}

func (m *Manager) image() *metadata.MetadataImage { return m.published.Load() }

func (m *Manager) now() time.Time { return m.cfg.Clock.Now() }

// nowMs returns the time for what is stored, or compared with the times of other nodes. A clock that was ahead for a moment
// would otherwise stop a compacted mirror for good, or hide that one has been behind.
func (m *Manager) nowMs() int64 { return m.cfg.Majority.Agreed(m.now()).UnixMilli() }

// reconcile starts, updates and stops links.
func (m *Manager) reconcile() {
	if m.outdated.Store(false); m.closed.Load() {
		return
	}
	var links []*link
	image, mirrors := m.image(), map[metadata.UUID]*mirror{}
	for _, stored := range image.Links() {
		l := m.find(stored.Name)
		if l == nil || l.ID != stored.ID {
			l = m.newLink(stored)
			l.start()
		}
		l.update(image, stored)
		links = append(links, l)
		for _, topic := range l.mirrors {
			mirrors[topic.ID] = topic
		}
	}
	m.mirrors.Store(&mirrors)
	m.replaceLinks(links)
	m.dispatchHeld()
}

// mirror returns nil if no link has the topic.
func (m *Manager) mirror(topic metadata.UUID) *mirror { return (*m.mirrors.Load())[topic] }

func (m *Manager) replaceLinks(links []*link) {
	for _, l := range *m.links.Swap(&links) {
		if !slices.Contains(links, l) {
			l.stop()
		}
	}
}

// find returns nil if there is no such link.
func (m *Manager) find(name string) *link {
	for _, l := range *m.links.Load() {
		if l.Name == name {
			return l
		}
	}
	return nil
}

// activeBrokers returns the ids of the brokers that take part in links, in order.
func (m *Manager) activeBrokers() (ids []int32) {
	for _, b := range m.image().Brokers() {
		if b.Active() {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// coordinates reports whether this broker is the coordinator of all links.
func (m *Manager) coordinates() bool { return slices.Index(m.activeBrokers(), m.cfg.NodeID) == 0 }

// disk returns the executor of a log directory. A hung disk stops only its own.
func (m *Manager) disk(dir string) serial.Executor {
	if m.disks[dir] == nil {
		m.disks[dir] = m.cfg.Executor()
	}
	return m.disks[dir]
}

// Stats describes a link for the metrics and the health report of this broker.
type Stats struct {
	Name string
	// Bytes counts the records that this broker has read from the source.
	Bytes int64
	// Traffic has this broker's counts for the mirrors that forward, by name.
	Traffic map[string]operations.MirrorTraffic
	// Status is at most a few seconds old. It is nil unless this broker is the coordinator.
	Status *operations.LinkStatus
}

// Stats returns an entry for each link.
func (m *Manager) Stats() (stats []Stats) {
	for _, l := range *m.links.Load() {
		stats = append(stats, Stats{l.name, l.bytes.Load(), m.traffic(l), l.latest.Load()})
	}
	return stats
}

// Close stops all links. An append that is under way may still reach its log.
func (m *Manager) Close() {
	if m.closed.Store(true); m.used.Load() {
		m.post(m.Abandon)
	}
}

// Abandon is Close for a caller on the executor, or for a simulation whose executor will run nothing more.
func (m *Manager) Abandon() {
	m.closed.Store(true)
	m.requests.Stop()
	m.replaceLinks(nil)
}
