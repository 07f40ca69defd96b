package share

import (
	"sync"
	"time"

	"kserver/cluster/replica"
	"kserver/cluster/share/state"
	"kserver/protocol"
)

// Manager holds the sessions of members, and the partitions that they share on this broker. All methods may be called from
// any goroutine.
type Manager struct {
	cfg     Config
	metrics Metrics

	mu         sync.Mutex
	partitions map[state.Key]*Partition
	sessions   map[sessionKey]*session
	members    map[string]int // sessions by group
	cached     int            // room for partitions in all sessions
}

// NewManager makes a manager without sessions.
func NewManager(cfg Config) *Manager {
	return &Manager{
		cfg: cfg, partitions: make(map[state.Key]*Partition), sessions: make(map[sessionKey]*session), members: make(map[string]int),
	}
}

// maxPartitions bounds the partitions of all groups on this broker.
const maxPartitions = 200_000

var errTooMany = protocol.Errorf(protocol.UnknownServerError, "Share groups use too many partitions of this broker.")

// Partition finds a partition as a group sees it, and begins to load it if nobody has used it before. Errors:
// UNKNOWN_TOPIC_ID, UNKNOWN_TOPIC_OR_PARTITION, NOT_LEADER_OR_FOLLOWER.
func (m *Manager) Partition(k state.Key) (*Partition, *protocol.Error) {
	log, epoch, err := m.leads(k)
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	p := m.partitions[k]
	if p != nil && p.log == log && p.epoch == epoch {
		m.mu.Unlock()
		return p, nil
	}
	if p == nil && len(m.partitions) >= maxPartitions {
		m.mu.Unlock()
		return nil, errTooMany
	}
	before := p
	p = &Partition{m: m, key: k, log: log, epoch: epoch}
	m.partitions[k] = p
	m.mu.Unlock()
	if before != nil {
		before.leave(errMoved)
	}
	p.load()
	return p, nil
}

// errMoved ends the Partition of an older leader epoch.
var errMoved = protocol.Errorf(protocol.NotLeaderOrFollower, "%s", protocol.NotLeaderOrFollower.Message())

// leads finds the log of a partition that this broker leads, and the epoch.
func (m *Manager) leads(k state.Key) (*replica.Partition, int32, *protocol.Error) {
	t, err := m.cfg.Replicas.TopicByID(k.Topic)
	if err != nil {
		return nil, 0, err
	}
	p, err := t.Partition(k.Partition)
	if err != nil {
		return nil, 0, err
	}
	l := p.Leadership()
	if !l.IsLeader {
		return nil, 0, errMoved
	}
	return p, l.LeaderEpoch, nil
}

// Acknowledge has a member say something of records that it got from this broker. done is called once; see
// Partition.Acknowledge.
func (m *Manager) Acknowledge(k state.Key, member string, acks []AckBatch, done func(*protocol.Error)) {
	if _, _, err := m.leads(k); err != nil {
		done(err)
		return
	}
	m.mu.Lock()
	p := m.partitions[k]
	m.mu.Unlock()
	if p == nil {
		done(errNotAcquired)
		return
	}
	p.Acknowledge(member, acks, done)
}

// Lock is how long members of a group have their records.
func (m *Manager) Lock(group string) time.Duration { return m.cfg.Settings(group).Lock }

// forget drops a partition that has left.
func (m *Manager) forget(p *Partition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.partitions[p.key] == p {
		delete(m.partitions, p.key)
	}
}
