package replica

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/engine"
	"kserver/internal/clock"
	"kserver/internal/serial"
	"kserver/protocol"
)

// Topic is one topic of this broker with its partitions by index. A Topic is
// replaced, never changed, when partitions are added.
type Topic struct {
	Name       string
	ID         [16]byte
	Internal   bool
	Partitions []*Partition // nil where another broker hosts the replica

	m     *Manager
	named bool // its traffic is told apart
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

// Leader is the leader of a partition and its epoch, wherever it is; ok is false when there is no
// such partition.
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

// Config of a Manager.
type Config struct {
	NodeID int32
	Logs   *engine.LogManager
	Logger *slog.Logger
	// Clock is the source of time; default the system's.
	Clock clock.Clock
	// Image is the metadata that requests see: it knows the partitions of other brokers. nil is none.
	Image func() *metadata.MetadataImage
	// Peers reaches other brokers, and Nodes says where one is reached for replication. Without them
	// this broker copies nothing.
	Peers peer.Client
	Nodes func(id int32) (peer.Node, bool)
	// BrokerEpoch is the epoch of this broker's registration, -1 before the first.
	BrokerEpoch func() int64
	// Alter asks the controller for another ISR. nil leaves the ISRs as they are.
	Alter ISRAlterer
	// Executor makes an executor for a fetcher; default serial.New.
	Executor    func() serial.Executor
	Replication configs.Replication
	// Space tells what an unprivileged process may still write on the file system
	// of a log directory, and that file system's size; nil when nobody knows.
	Space func(dir string) (free, total int64, err error)
}

// Manager finds the partitions this broker hosts and creates and deletes them
// as the metadata image says. Lookups may be made from any goroutine; Apply is
// called by one at a time.
type Manager struct {
	cfg      Config
	fetchers fetchers // used by Apply, Remove, Configure and Close
	closed   atomic.Bool
	// awake measures the lag of followers, which cannot fetch while this process is frozen.
	awake *clock.Awake
	// leading and following bound the traffic of replicas that catch up.
	leading, following throttle
	// early are the clients of partitions, *earlyClients by *Partition, that came since the last change of its leaders. Few
	// partitions have any, so these hold no room for them.
	early sync.Map

	mu     sync.RWMutex
	byName map[string]*Topic
	byID   map[[16]byte]*Topic
	named  int // topics whose traffic is told apart
	// deleted is the traffic of topics that are gone and were not told apart.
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
	if cfg.Executor == nil {
		cfg.Executor = serial.New
	}
	m := &Manager{cfg: cfg, awake: clock.NewAwake(cfg.Clock), byName: map[string]*Topic{}, byID: map[[16]byte]*Topic{}}
	m.fetchers = fetchers{m: m, all: map[fetcherKey]*fetcher{}}
	m.Configure(&cfg.Replication)
	if cfg.Alter != nil {
		m.awake.Watch(m.cfg.Replication.LagTimeMax / 4)
		m.cfg.Clock.AfterFunc(m.cfg.Replication.LagTimeMax/2, m.reviewNow)
	}
	return m
}

// Topic finds a topic by name.
func (m *Manager) Topic(name string) (*Topic, *protocol.Error) {
	m.mu.RLock()
	t := m.byName[name]
	m.mu.RUnlock()
	if t == nil {
		if t, ok := m.cfg.Image().Topic(name); ok {
			return m.elsewhere(t), nil
		}
		return nil, errUnknownTopic
	}
	return t, nil
}

// elsewhere stands for a topic of which this broker hosts nothing.
func (m *Manager) elsewhere(t *metadata.Topic) *Topic {
	return &Topic{Name: t.Name, ID: t.ID, Internal: t.Internal, m: m}
}

// NameOf is a topic's name, without a copy if there is such a topic.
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
			return m.elsewhere(t), nil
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

// Settings are what the configuration says of a topic's partitions.
type Settings struct {
	Log    engine.LogConfig
	MinISR int // min.insync.replicas
	// ThrottledLeaders and ThrottledFollowers are replicas whose traffic is bounded.
	ThrottledLeaders, ThrottledFollowers configs.Replicas
}

// Apply brings the replicas of a topic that this broker hosts to what the metadata says: each leads,
// follows, is made, is removed, or stays as it is. When it returns, those that this broker leads
// serve. A topic of the same name and another id is an error: its deletion comes first.
//
// known says that the partitions are older than this start: one whose log is in a directory that is
// not there or cannot be used is offline, and does not begin anew.
func (m *Manager) Apply(to *metadata.Topic, s Settings, known bool) error {
	m.mu.RLock()
	old := m.byName[to.Name]
	m.mu.RUnlock()
	if old != nil && old.ID != to.ID {
		return fmt.Errorf("replica: topic %s has another id", to.Name)
	}
	t := &Topic{Name: to.Name, ID: to.ID, Internal: to.Internal, Partitions: make([]*Partition, len(to.Partitions)), m: m}
	hosted := 0
	var shared *Leadership // with the partition before, if theirs is the same
	for i, state := range to.Partitions {
		var p *Partition
		if old != nil && i < len(old.Partitions) {
			p = old.Partitions[i]
		}
		if !slices.Contains(state.Replicas, m.cfg.NodeID) {
			if p != nil {
				if err := m.remove(p, errNotLeader); err != nil {
					return err
				}
			}
			continue
		}
		hosted++
		if p == nil {
			var err error
			if p, err = m.create(to, int32(i), s.Log, known); err != nil {
				return err
			}
		} else {
			p.log.SetConfig(s.Log)
		}
		t.Partitions[i] = p
		shared = m.assign(p, state, &s, shared)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case old != nil && hosted > 0:
		t.named = old.named
	case old != nil:
		delete(m.byID, old.ID)
		delete(m.byName, old.Name)
		m.unname(old)
		return nil
	case hosted == 0:
		return nil
	default:
		m.name(t)
	}
	m.byName[to.Name], m.byID[to.ID] = t, t
	return nil
}

// create makes the log of a partition, or finds it.
func (m *Manager) create(t *metadata.Topic, index int32, cfg engine.LogConfig, known bool) (*Partition, error) {
	tp := engine.TopicPartition{Topic: t.Name, Partition: index}
	create := m.cfg.Logs.Create
	if known {
		create = m.cfg.Logs.Reopen
	}
	log, err := create(tp, t.ID, cfg)
	if err != nil {
		return nil, fmt.Errorf("replica: create %s: %w", tp, err)
	}
	return m.newPartition(log), nil
}

// assign has a partition lead or follow as the metadata says. It returns the partition's leadership,
// which is shared if it says the same.
func (m *Manager) assign(p *Partition, to *metadata.Partition, s *Settings, shared *Leadership) *Leadership {
	index := p.TopicPartition().Partition
	l := Leadership{
		Leader: to.Leader, LeaderEpoch: to.LeaderEpoch, IsLeader: to.Leader == m.cfg.NodeID,
		Replicas: len(to.Replicas), ISR: len(to.ISR), MinISR: s.MinISR,
		LeaderThrottled: s.ThrottledLeaders.Has(index, m.cfg.NodeID), FollowerThrottled: s.ThrottledFollowers.Has(index, m.cfg.NodeID),
	}
	if hasELR(to) { // nothing can be committed, even if only the controller's min.insync.replicas says so
		l.MinISR = max(l.MinISR, l.ISR+1)
	}
	if shared == nil || *shared != l {
		shared = &l
	}
	switch now, current := p.assigned(); {
	case now == to && current == l:
		return shared
	case l.IsLeader && current.IsLeader && now.LeaderEpoch == to.LeaderEpoch && now.PartitionEpoch > to.PartitionEpoch:
		p.configure(&l) // the controller has told the leader more
		return shared
	case l.IsLeader:
		m.fetchers.assign(p, current.Leader, metadata.NoLeader, l.LeaderEpoch)
		p.lead(to, shared)
	case current.IsLeader || current.LeaderEpoch != l.LeaderEpoch || now == nil:
		p.follow(to, shared)
		m.fetchers.assign(p, current.Leader, l.Leader, l.LeaderEpoch)
	default:
		p.update(to, shared)
	}
	return shared
}

// remove deletes the log of a partition that is no longer here, for the reason that clients hear.
func (m *Manager) remove(p *Partition, why *protocol.Error) error {
	m.fetchers.assign(p, p.leadership.Load().Leader, metadata.NoLeader, -1)
	p.remove(why)
	if err := m.cfg.Logs.Delete(p.TopicPartition()); err != nil {
		return fmt.Errorf("replica: delete %s: %w", p.TopicPartition(), err)
	}
	return nil
}

// SetAside takes logs out of service that no topic owns: leftovers of a deletion that a crash
// undid. Their files are kept under another name, for a human to judge. It comes before the first
// Apply.
func (m *Manager) SetAside(strays []engine.TopicPartition) error {
	for _, tp := range strays {
		dir, err := m.cfg.Logs.SetAside(tp)
		if err != nil {
			return fmt.Errorf("replica: set %s aside: %w", tp, err)
		}
		if dir != "" {
			m.cfg.Logger.Warn("moved a log aside: no topic owns it", "topic", tp.Topic, "partition", tp.Partition, "dir", dir)
		}
	}
	return nil
}

// Remove deletes the replicas of a topic. Requests in flight keep the ranges
// they have pinned. An unknown id is no error.
func (m *Manager) Remove(id [16]byte) error {
	m.mu.Lock()
	t := m.byID[id]
	if t != nil {
		delete(m.byID, id)
		delete(m.byName, t.Name)
		m.unname(t)
	}
	m.mu.Unlock()
	if t == nil {
		return nil
	}
	var errs []error
	for _, p := range t.Partitions {
		if p == nil {
			continue
		}
		errs = append(errs, m.remove(p, errUnknownPartition))
	}
	return errors.Join(errs...)
}

// Close ends the work for and with other brokers.
func (m *Manager) Close() {
	m.closed.Store(true)
	m.awake.Stop()
	m.fetchers.close()
}

// Offline reports whether the replica of a partition is here and cannot be used: its log directory is offline,
// or its log damaged.
func (m *Manager) Offline(topic string, index int32) bool {
	p, err := m.Partition(topic, index)
	return err == nil && p.log.Err() != nil
}
