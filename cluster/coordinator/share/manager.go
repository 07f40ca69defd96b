package share

import (
	"sync"
	"time"

	"kserver/cluster/coordinator/share/state"
	"kserver/cluster/replica"
	"kserver/protocol"
)

// Manager holds the share sessions and the share-partitions of this broker. All methods may be called
// from any goroutine.
type Manager struct {
	cfg     Config
	metrics Metrics

	mu         sync.Mutex
	partitions map[state.Key]*Partition
	sessions   map[sessionKey]*session
	members    map[string]int // number of sessions, by group
	cached     int            // total capacity of the sessions' partition lists
}

// NewManager makes a manager without sessions.
func NewManager(cfg Config) *Manager {
	return &Manager{
		cfg: cfg, partitions: make(map[state.Key]*Partition), sessions: make(map[sessionKey]*session), members: make(map[string]int),
	}
}

// Close stops the writing of dead letters.
func (m *Manager) Close() { m.cfg.DeadLetters.Close() }

// maxPartitions limits the share-partitions of all groups on this broker.
const maxPartitions = 200_000

var errTooMany = protocol.Errorf(protocol.UnknownServerError, "Share groups use too many partitions of this broker.")

// Partition returns the share-partition for k, and starts to load it at first use. Errors:
// UNKNOWN_TOPIC_ID, UNKNOWN_TOPIC_OR_PARTITION, NOT_LEADER_OR_FOLLOWER, and UNKNOWN_SERVER_ERROR at
// the limit maxPartitions.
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
		before.close(errMoved)
	}
	p.load()
	return p, nil
}

// errMoved is the error that closes a Partition of an older leader epoch.
var errMoved = protocol.Errorf(protocol.NotLeaderOrFollower, "%s", protocol.NotLeaderOrFollower.Message())

// leads returns the replica and the leader epoch of a partition that this broker leads.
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

// Acknowledge applies a member's acknowledgements for records that it acquired on this broker. done is
// called once; see Partition.Acknowledge.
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

// Lock returns a group's record lock duration.
func (m *Manager) Lock(group string) time.Duration { return m.cfg.Settings(group).Lock }

// forget removes a closed Partition.
func (m *Manager) forget(p *Partition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.partitions[p.key] == p {
		delete(m.partitions, p.key)
	}
}

// LimitsUsed returns the used fractions of the limits on sessions and on share-partitions.
func (m *Manager) LimitsUsed() (sessions, partitions float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	sessions = max(float64(len(m.sessions))/float64(m.cfg.MaxSessions()), float64(m.cached)/maxCachedPartitions)
	return sessions, float64(len(m.partitions)) / maxPartitions
}
