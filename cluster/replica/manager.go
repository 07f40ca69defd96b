package replica

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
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
	RemoteStates RemoteStates
	// Remote reads the records in tiered storage. It is nil without a store.
	Remote Remote
	// Executor creates the executor for a fetcher. The default is serial.New.
	Executor func() serial.Executor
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
	fetchers fetchers // used by Apply, Remove, Configure and Close
	strays   strays
	pace     pace
	lease    lease
	contacts perBroker[contact]
	closed   atomic.Bool
	// awake is the clock for follower lag. It skips time in which this process was frozen, because
	// followers could not fetch then.
	awake *clock.Awake
	// leading and following throttle catch-up replication (KIP-73) on the leader and the follower side.
	leading, following throttle.Throttle
	// moving throttles the copying of the replicas that reassignments add to this broker, unless
	// moves has a rate for them.
	moving throttle.Throttle
	moves  atomic.Pointer[moves]
	// early maps a *Partition to its *earlyClients since the last leader change. Few partitions have
	// any, so a field in Partition would waste memory.
	early sync.Map
	// outOfSpace has the *fetcherPartitions as keys that are backing off from a full disk.
	outOfSpace sync.Map
	// repairEnabled is replica.repair.enable. repaired counts the completed repairs.
	repairEnabled atomic.Bool
	repaired      atomic.Int64
	sampled       atomic.Bool // a read by a consumer was verified within sampleInterval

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
	m.fetchers = fetchers{m: m, all: map[fetcherKey]*fetcher{}}
	m.moves.Store(&moves{})
	m.Configure(&cfg.Replication)
	if cfg.Alter != nil {
		m.awake.Watch(m.cfg.Replication.LagTimeMax / 4)
		m.cfg.Clock.AfterFunc(m.cfg.Replication.LagTimeMax/2, m.reviewPeriodically)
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

// Settings holds the topic configuration that applies to a topic's partitions.
type Settings struct {
	Log    engine.LogConfig
	MinISR int // min.insync.replicas
	// ThrottledLeaders and ThrottledFollowers list the replicas whose replication is throttled.
	ThrottledLeaders, ThrottledFollowers configs.Replicas
	// Schemas says which schemas produced records must name.
	Schemas configs.SchemaValidation
	// Image is the metadata that is being applied. It may be nil.
	Image *metadata.MetadataImage
	// Delta is the change that led to Image. It may be nil if the topic's partitions have not changed.
	Delta *metadata.Delta
	// RestoredEnds is the result of MetadataImage.RestoredEnds.
	RestoredEnds []int64
	// Mirror and Cuts are the topic's notes of a cluster link.
	Mirror metadata.Mirror
	Cuts   []metadata.Cut
}

// Apply updates this broker's replicas of a topic to match the metadata: it creates and removes
// replicas, and makes each a leader or a follower. When it returns, the leaders serve requests. An
// existing topic with the same name and another id is an error: it must be removed first.
//
// known means that the partitions existed before this broker started. If the log of such a partition
// is in a missing or unusable directory, the replica is offline and is not recreated empty.
func (m *Manager) Apply(to *metadata.Topic, s Settings, known bool) error {
	m.mu.RLock()
	old := m.byName[to.Name]
	m.mu.RUnlock()
	if old != nil && old.ID != to.ID {
		return fmt.Errorf("replica: topic %s already exists with a different topic id", to.Name)
	}
	t := &Topic{
		Name: to.Name, ID: to.ID, Internal: to.Internal, Schemas: s.Schemas, Partitions: make([]*Partition, len(to.Partitions)), m: m,
	}
	hosted := 0
	var leaving []*Partition
	var shared *Leadership // the previous partition's Leadership, reused if equal
	for i, state := range to.Partitions {
		m.cfg.Yield("applying metadata to a partition")
		var p *Partition
		if old != nil && i < len(old.Partitions) {
			p = old.Partitions[i]
		}
		if !slices.Contains(state.Replicas, m.cfg.NodeID) {
			if p != nil {
				leaving = append(leaving, p)
			}
			continue
		}
		hosted++
		var err error
		if p == nil {
			if p, err = m.create(to, int32(i), s.Log, known); err != nil {
				return err
			}
		} else {
			p.log.SetConfig(s.Log)
		}
		if p, err = m.leaveFailedDir(p, to, s.Log); err != nil {
			return err
		}
		if s.Delta != nil {
			p.assignedIn.Store(max(p.assignedIn.Load(), s.Delta.AssignedIn(to.ID, int32(i), m.cfg.NodeID)))
		}
		p = m.advanceRepair(p, to, &s)
		t.Partitions[i] = p
		shared = m.assign(p, state, &s, shared)
	}
	err := m.remove(leaving, errNotLeader) // they are gone from memory even if that fails
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case old != nil && hosted > 0:
		t.named = old.named
	case old != nil:
		delete(m.byID, old.ID)
		delete(m.byName, old.Name)
		m.stopCounting(old)
		return err
	case hosted == 0:
		return err
	default:
		m.name(t)
	}
	m.byName[to.Name], m.byID[to.ID] = t, t
	return err
}

// create creates or reopens the log of a partition.
func (m *Manager) create(t *metadata.Topic, index int32, cfg engine.LogConfig, known bool) (*Partition, error) {
	tp := engine.TopicPartition{Topic: t.Name, Partition: index}
	create := m.cfg.Logs.Create
	switch {
	case known && mayNeedStray(t.Partitions[index], m.cfg.NodeID):
		create = m.cfg.Logs.ReopenStray
	case known:
		create = m.cfg.Logs.Reopen
	}
	short := known && cfg.Compact && len(t.Partitions[index].Replicas) > 1 && m.mayBeShort(tp)
	_, found := m.cfg.Logs.Log(tp)
	m.suggestDir(t.ID, tp)
	log, err := create(tp, t.ID, cfg)
	if err != nil {
		return nil, fmt.Errorf("replica: create %s: %w", tp, err)
	}
	if short {
		m.markShort(log, tp)
	}
	if known && !found && cfg.Compact {
		m.markReplaced(log, tp)
	}
	p := m.newPartition(log)
	p.reopened = known
	return p, nil
}

// assign makes a partition a leader or a follower according to the metadata. It returns the
// partition's Leadership, and reuses the argument shared if the two are equal.
func (m *Manager) assign(p *Partition, to *metadata.Partition, s *Settings, shared *Leadership) *Leadership {
	index := p.TopicPartition().Partition
	l := Leadership{
		Leader: to.Leader, LeaderEpoch: to.LeaderEpoch, IsLeader: to.Leader == m.cfg.NodeID,
		Replicas: len(to.Replicas), ISR: len(to.ISR), MinISR: s.MinISR,
		LeaderThrottled: s.ThrottledLeaders.Has(index, m.cfg.NodeID), FollowerThrottled: s.ThrottledFollowers.Has(index, m.cfg.NodeID),
		Arriving: m.arriving(p, to), Mirror: s.mirrored(index),
	}
	if l.Replacing = l.Replicas - to.Factor(); l.Replacing > 0 { // a move must not raise the required ISR size, as it does in Kafka
		l.MinISR = min(l.MinISR, to.Factor())
	}
	if hasELR(to) { // nothing can be committed, even if the ISR is below only the controller's min.insync.replicas
		l.MinISR = max(l.MinISR, l.ISR+1)
	}
	if int(index) < len(s.RestoredEnds) {
		l.RestoreTo = s.RestoredEnds[index]
	}
	if end := l.foreignEnd(); end > 0 {
		p.log.SetForeignEnd(end)
	}
	if l.IsLeader {
		m.setRestore(&l, p, s)
	} else if s.Log.Compact && s.Image != nil {
		own, registered := s.Image.Broker(m.cfg.NodeID)
		leader, led := s.Image.Broker(to.Leader)
		l.Crashed = registered && own.InDoubt() && led && leader.SendsTime() // an older leader could never clear the suspicion
		l.LeaderDamaged = s.Image.Damaged(p.TopicID(), index, to.Leader)
	}
	if shared == nil || *shared != l {
		shared = &l
	}
	switch now, current := p.assigned(); {
	case now == to && current == l:
		return shared
	case l.IsLeader && current.IsLeader && now.LeaderEpoch == to.LeaderEpoch && now.PartitionEpoch > to.PartitionEpoch:
		p.configure(&l) // the leader already has a newer state from AlterPartition
		return shared
	case l.IsLeader:
		m.fetchers.assign(p, current.Leader, metadata.NoLeader, l.LeaderEpoch)
		p.lead(to, shared)
		if l.MayRestore && m.cfg.Restore != nil && (!current.MayRestore || current.LeaderEpoch != l.LeaderEpoch) {
			m.cfg.Restore(p)
		}
	case current.IsLeader || current.LeaderEpoch != l.LeaderEpoch || now == nil:
		p.follow(to, shared)
		m.fetchers.assign(p, current.Leader, l.Leader, l.LeaderEpoch)
	default:
		if p.update(to, shared); !slices.Equal(now.Directories, to.Directories) {
			m.fetchers.followMove(p, shared)
		}
	}
	p.updateNote(to, s.Image)
	return shared
}

// remove deletes the logs of partitions that this broker no longer hosts. why is the error code that
// clients get. partitions may include nil.
func (m *Manager) remove(partitions []*Partition, why *protocol.Error) error {
	var names []engine.TopicPartition
	for _, p := range partitions {
		if p != nil {
			m.stopServing(p, why)
			names = append(names, p.TopicPartition())
		}
	}
	if len(names) == 0 {
		return nil
	}
	if err := m.cfg.Logs.Delete(names...); err != nil {
		return fmt.Errorf("replica: delete the logs of %s: %w", names[0].Topic, err)
	}
	return nil
}

// stopServing stops the replication of a partition, and fails its current and future requests with why.
func (m *Manager) stopServing(p *Partition, why *protocol.Error) {
	m.fetchers.assign(p, p.leadership.Load().Leader, metadata.NoLeader, -1)
	p.remove(why)
}

// SetAside takes stray logs out of service. Their partitions have moved away, or are not in the metadata.
// Their files are kept under another name until ReviewStrays finds them unneeded. SetAside must be called
// before the first Apply.
func (m *Manager) SetAside(strays []engine.TopicPartition) error {
	for _, tp := range strays {
		dir, err := m.cfg.Logs.SetAside(tp)
		if err != nil {
			return fmt.Errorf("replica: cannot move the stray log %s aside: %w", tp, err)
		}
		if dir != "" {
			m.cfg.Logger.Warn("moved a stray log aside: it is not a replica of this broker",
				"topic", tp.Topic, "partition", tp.Partition, "dir", dir)
		}
	}
	return nil
}

// Remove deletes the replicas of a topic. Requests in flight keep the ranges they have pinned. An
// unknown id is not an error.
func (m *Manager) Remove(id [16]byte) error {
	m.mu.Lock()
	t := m.byID[id]
	if t != nil {
		delete(m.byID, id)
		delete(m.byName, t.Name)
		m.stopCounting(t)
	}
	m.mu.Unlock()
	if t == nil {
		return nil
	}
	return m.remove(t.Partitions, errUnknownPartition)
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
	m.SetLease(time.Time{}) // ends its timer
	m.fetchers.close()
}

// Offline reports whether this broker hosts a replica of the partition that is unusable, because its
// log directory is offline or its log is damaged.
func (m *Manager) Offline(topic string, index int32) bool {
	p, err := m.Partition(topic, index)
	return err == nil && p.log.Err() != nil
}
