package share

import (
	"sync/atomic"

	"kserver/cluster/coordinator/share/deadletter"
)

// Metrics counts what a Manager did. The fields may be read at any time.
type Metrics struct {
	Delivered       atomic.Int64 // records delivered, including redeliveries
	LocksExpired    atomic.Int64 // times that expired locks were released
	SessionsRefused atomic.Int64 // sessions refused because a limit was reached
}

// Metrics returns the manager's counters.
func (m *Manager) Metrics() *Metrics { return &m.metrics }

// DeadLetterMetrics returns the counters of the dead letters.
func (m *Manager) DeadLetterMetrics() *deadletter.Metrics { return &m.cfg.DeadLetters.Metrics }

// Count returns the number of sessions and of share-partitions.
func (m *Manager) Count() (sessions, partitions int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.sessions), len(m.partitions)
}
