package replica

import (
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/cluster/replica/fetcher"
	"kserver/cluster/replica/lease"
	"kserver/engine"
	"kserver/internal/clock"
	"kserver/internal/serial"
	"kserver/internal/throttle"
	"kserver/protocol"
)

// Topic is one topic of this broker with its partitions by index. A Topic is
// replaced, never changed, when partitions are added.
type Topic struct {
	Name       string
	ID         [16]byte
	Internal   bool
	Schemas    configs.SchemaValidation
	Partitions []*Partition // nil where another broker hosts the replica

	m     *Manager
	named bool // its traffic is reported under its own name
}

// Partition finds a partition by index.
func (t *Topic) Partition(index int32) (*Partition, *protocol.Error) {
	if index >= 0 && int(index) < len(t.Partitions) && t.Partitions[index] != nil {
		return t.Partitions[index], nil
	}
	if _, _, elsewhere := t.Leader(index); elsewhere {
		return nil, errNotLeader
	}
	return nil, errUnknownPartition
}

// Leader returns the leader and leader epoch of a partition, even if this broker does not host it. ok
// is false if the partition does not exist.
func (t *Topic) Leader(index int32) (leader, epoch int32, ok bool) {
	if index >= 0 && int(index) < len(t.Partitions) && t.Partitions[index] != nil {
		l := t.Partitions[index].leadership.Load()
		return l.Leader, l.LeaderEpoch, true
	}
	if t, ok := t.m.cfg.Image().TopicByID(t.ID); ok && index >= 0 && int(index) < len(t.Partitions) {
		return t.Partitions[index].Leader, t.Partitions[index].LeaderEpoch, true
	}
	return metadata.NoLeader, -1, false
}

// Config configures a Manager.
type Config struct {
	NodeID int32
	Logs   *engine.LogManager
	Logger *slog.Logger
	// Clock is the time source. The default is the system clock.
	Clock clock.Clock
	// Image returns the metadata that requests see, including the partitions of other brokers. nil
	// means an empty image.
	Image func() *metadata.MetadataImage
	// Latest returns the newest committed metadata, which may not be applied yet. The default is Image.
	Latest func() *metadata.MetadataImage
	// Blocked reports whether this broker asks to be replaced in all partitions, because a hung disk blocks a thread that they
	// share. It must not block, and may be nil.
	Blocked func() bool
	// Peers sends requests to other brokers, and Nodes returns a broker's address for replication.
	// Without them this broker fetches from no leader.
	Peers peer.Client
	Nodes func(id int32) (peer.Node, bool)
	// BrokerEpoch returns the epoch of this broker's registration, or -1 before it has registered.
	BrokerEpoch func() int64
	// Alter sends ISR changes to the controller. If it is nil, the ISRs never change.
	Alter ISRAlterer
	// RemoteStates lets a follower skip the records in tiered storage. It is nil without a store.
	RemoteStates fetcher.RemoteStates
	// Remote reads the records in tiered storage. It is nil without a store.
	Remote Remote
	// Executor creates the executor for a fetcher. The default is serial.New.
	Executor func() serial.Executor
	// Loops run the fetchers. Without any, goroutines do.
	Loops []fetcher.Loop
	// Yield is called between the steps of a long operation, where a simulation may run other events. It may be nil.
	Yield       func(step string)
	Replication configs.Replication
	// Space returns the bytes available to an unprivileged process on the file system of a log
	// directory, and the size of that file system. It may be nil.
	Space func(dir string) (free, total int64, err error)
	// Restore is told of each new leader that may be Restoring. It must not block. It is nil without a store.
	Restore func(*Partition)
}

// Manager looks up the partitions that this broker hosts, and creates and deletes them according to
// the metadata image. Lookups are safe from any goroutine; calls to Apply must not overlap.
type Manager struct {
	cfg      Config
	fetchers *fetcher.Set // used by Apply, Remove, Configure and Close
	strays   strays
	timings  timings
	lease    *lease.Lease
	closed   atomic.Bool
	// awake is the clock for follower lag. It skips time in which this process was frozen, because
	// followers could not fetch then.
	awake *clock.Awake
	// leading throttles catch-up replication (KIP-73) on the leader's side.
	leading throttle.Throttle
	// moving throttles the copying of the replicas that reassignments add to this broker, unless
	// moves has a rate for them.
	moving throttle.Throttle
	moves  atomic.Pointer[moves]
	// early maps a *Partition to its *earlyClients since the last leader change. Few partitions have
	// any, so a field in Partition would waste memory.
	early sync.Map
	// repairEnabled is replica.repair.enable. repaired counts the completed repairs.
	repairEnabled atomic.Bool
	repaired      atomic.Int64

	mu     sync.RWMutex
	byName map[string]*Topic
	byID   map[[16]byte]*Topic
	named  int // number of topics whose traffic is reported by name
	// deleted is the total traffic of deleted topics that were not reported by name.
	deleted Traffic
}

// NewManager makes a Manager without topics.
func NewManager(cfg Config) *Manager {
	if cfg.Clock == nil {
		cfg.Clock = clock.System
	}
	if cfg.Image == nil {
		empty := metadata.NewImage("")
		cfg.Image = func() *metadata.MetadataImage { return empty }
	}
	if cfg.Latest == nil {
		cfg.Latest = cfg.Image
	}
	if cfg.Blocked == nil {
		cfg.Blocked = func() bool { return false }
	}
	if cfg.Executor == nil {
		cfg.Executor = serial.New
	}
	if cfg.Yield == nil {
		cfg.Yield = func(string) {}
	}
	m := &Manager{cfg: cfg, awake: clock.NewAwake(cfg.Clock), byName: map[string]*Topic{}, byID: map[[16]byte]*Topic{}}
	m.lease = lease.New(lease.Config{
		NodeID: cfg.NodeID, Clock: cfg.Clock, Logger: cfg.Logger, Image: cfg.Image, Latest: cfg.Latest, Peers: cfg.Peers, Nodes: cfg.Nodes,
		Regained: m.acknowledgeAll, Deserted: m.sendClientsAway, Leaders: func() int { return m.Counts().Leaders },
	})
	m.fetchers = fetcher.NewSet(fetcher.Config{
		NodeID: cfg.NodeID, Logs: cfg.Logs, Logger: cfg.Logger, Clock: cfg.Clock, Image: cfg.Image, Peers: cfg.Peers, Nodes: cfg.Nodes,
		BrokerEpoch: cfg.BrokerEpoch, RemoteStates: cfg.RemoteStates, Executor: cfg.Executor, Yield: cfg.Yield,
		Replication: cfg.Replication, Contacts: m.lease.Contacts(), Loops: cfg.Loops,
	})
	m.moves.Store(&moves{})
	m.Configure(&cfg.Replication)
	if cfg.Alter != nil {
		m.awake.Watch(m.cfg.Replication.LagTimeMax / 4)
		m.cfg.Clock.AfterFunc(m.cfg.Replication.LagTimeMax/2, m.reviewPeriodically)
	}
	return m
}

// Configure applies the settings that can change at run time. It must not run concurrently with Apply.
func (m *Manager) Configure(r *configs.Replication) {
	m.leading.SetRate(float64(r.LeaderThrottle))
	m.moving.SetRate(float64(r.MoveThrottle))
	m.repairEnabled.Store(r.Repair)
	if !m.fetchers.Configure(r) {
		return
	}
	for p := range m.hosted {
		if l := p.leadership.Load(); !l.IsLeader {
			m.fetchers.Assign(follower{p}, metadata.NoLeader, l.Leader, l.LeaderEpoch)
		}
	}
}

// Topic finds a topic by name.
func (m *Manager) Topic(name string) (*Topic, *protocol.Error) {
	m.mu.RLock()
	t := m.byName[name]
	m.mu.RUnlock()
	if t == nil {
		if t, ok := m.cfg.Image().Topic(name); ok {
			return m.remoteTopic(t), nil
		}
		return nil, errUnknownTopic
	}
	return t, nil
}

// remoteTopic returns a placeholder for a topic that has no replica on this broker.
func (m *Manager) remoteTopic(t *metadata.Topic) *Topic {
	return &Topic{Name: t.Name, ID: t.ID, Internal: t.Internal, m: m}
}

// NameOf converts a topic name to a string. It does not allocate if this broker hosts the topic.
func (m *Manager) NameOf(name []byte) string {
	m.mu.RLock()
	t := m.byName[string(name)]
	m.mu.RUnlock()
	if t == nil {
		return string(name)
	}
	return t.Name
}

// TopicByID finds a topic by its id.
func (m *Manager) TopicByID(id [16]byte) (*Topic, *protocol.Error) {
	m.mu.RLock()
	t := m.byID[id]
	m.mu.RUnlock()
	if t == nil {
		if t, ok := m.cfg.Image().TopicByID(id); ok {
			return m.remoteTopic(t), nil
		}
		return nil, errUnknownTopicID
	}
	return t, nil
}

// Partition finds a partition by topic name and index.
func (m *Manager) Partition(topic string, index int32) (*Partition, *protocol.Error) {
	t, err := m.Topic(topic)
	if err != nil {
		return nil, err
	}
	return t.Partition(index)
}

// partitionByID returns this broker's replica of a partition, or nil.
func (m *Manager) partitionByID(id metadata.PartitionID) *Partition {
	t, err := m.TopicByID(id.TopicID)
	if err != nil {
		return nil
	}
	p, _ := t.Partition(id.Index) // the error only says why it is nil
	return p
}

// AbandonFollowers fails the writes that wait for followers, now and later. It is for a broker that stops while it still leads, as
// when all nodes stop. Its followers can no longer fetch, so those writes would delay the shutdown until they time out.
func (m *Manager) AbandonFollowers() {
	for p := range m.hosted {
		if l := p.leadership.Load(); l.IsLeader && (l.ISR > 1 || !l.enoughReplicas()) {
			p.fail(errNotLeader)
		}
	}
}

// hosted iterates over this broker's replicas, by topic name and partition.
func (m *Manager) hosted(yield func(*Partition) bool) {
	topics, _ := m.snapshot()
	for _, t := range topics {
		for _, p := range t.Partitions {
			if p != nil && !yield(p) {
				return
			}
		}
	}
}

// Close stops the replica fetchers and the periodic ISR review.
func (m *Manager) Close() {
	m.closed.Store(true)
	m.awake.Stop()
	m.lease.Close()
	m.fetchers.Close()
}

// Offline reports whether this broker hosts a replica of the partition that is unusable, because its
// log directory is offline or its log is damaged.
func (m *Manager) Offline(topic string, index int32) bool {
	p, err := m.Partition(topic, index)
	return err == nil && p.log.Err() != nil
}

// Unavailable lists the replicas that are Offline, and the leaders that are known to wait for the bucket.
func (m *Manager) Unavailable() (ids []metadata.PartitionID) {
	topics, _ := m.unsortedSnapshot()
	for _, t := range topics {
		for i, p := range t.Partitions {
			if p != nil && p.unavailable() {
				ids = append(ids, metadata.PartitionID{TopicID: t.ID, Index: int32(i)}) // a missing log does not know its topic's id
			}
		}
	}
	slices.SortFunc(ids, metadata.PartitionID.Compare)
	return ids
}

func (p *Partition) unavailable() bool {
	return p.log.Err() != nil || (p.activated.Load() && p.Restoring())
}
