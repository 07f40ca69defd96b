package share

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"kserver/cluster/coordinator/share/state"
	"kserver/protocol"
)

// Special session epochs. All other epochs count the session's requests, starting at 1.
const (
	// OpenSession opens a session, which replaces the member's existing session.
	OpenSession int32 = 0
	// CloseSession closes the session and releases the member's records.
	CloseSession int32 = -1
)

// PartitionID names a partition of the cluster.
type PartitionID struct {
	Topic     [16]byte
	Partition int32
}

type sessionKey struct{ group, member string }

// session holds the partitions that a member fetches from this broker. Each request lists only the
// changes since the previous request.
type session struct {
	sessionKey
	epoch      int32 // expected in the next request
	partitions []PartitionID
	connection any // the session closes with this connection
}

// maxSessionPartitions limits the partitions of one session. maxCachedPartitions limits the total
// capacity of all sessions' partition lists, at 20 bytes per entry.
const (
	maxSessionPartitions = 20_000
	maxCachedPartitions  = 1_000_000
)

// Errors of sessions.
var (
	errNoSession         = &protocol.Error{Code: protocol.ShareSessionNotFound}
	errWrongEpoch        = &protocol.Error{Code: protocol.InvalidShareSessionEpoch}
	errTooManySessions   = &protocol.Error{Code: protocol.ShareSessionLimitReached}
	errAcksBeforeSession = protocol.Errorf(protocol.InvalidRequest, "A request that opens a session cannot acknowledge records.")
	errSessionTooLarge   = protocol.Errorf(protocol.InvalidRequest, "A share session has at most %d partitions.", maxSessionPartitions)
)

// SessionRequest holds the session fields of a ShareFetch request.
type SessionRequest struct {
	Group, Member string
	Epoch         int32
	Add, Forget   []PartitionID
	HasAcks       bool // it acknowledges records, too
	// Connection identifies the member's connection; see Disconnected.
	Connection any
}

// Session opens or updates the session of a request. It returns the partitions to fetch, rotated so
// that a different partition comes first each time. For a request that closes the session it returns
// none, and the caller calls CloseSession afterwards.
//
// Errors: SHARE_SESSION_NOT_FOUND, INVALID_SHARE_SESSION_EPOCH, SHARE_SESSION_LIMIT_REACHED, INVALID_REQUEST.
func (m *Manager) Session(r *SessionRequest) ([]PartitionID, *protocol.Error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	key := sessionKey{r.Group, r.Member}
	s := m.sessions[key]
	switch {
	case r.Epoch == OpenSession && r.HasAcks:
		return nil, errAcksBeforeSession
	case r.Epoch == OpenSession:
		if s == nil && len(m.sessions) >= m.cfg.MaxSessions() {
			m.metrics.SessionsRefused.Add(1)
			return nil, errTooManySessions
		}
		if s == nil {
			m.members[key.group]++
		} else {
			m.cached -= cap(s.partitions)
		}
		s = &session{sessionKey: key, connection: r.Connection}
		m.sessions[key] = s
	case s == nil:
		return nil, errNoSession
	case r.Epoch == CloseSession:
		return nil, nil
	case r.Epoch != s.epoch:
		return nil, errWrongEpoch
	}
	if len(s.partitions)+len(r.Add) > maxSessionPartitions {
		return nil, errSessionTooLarge
	}
	before := s.partitions
	s.change(r.Add, r.Forget)
	grown := cap(s.partitions) - cap(before)
	if grown > 0 && m.cached+grown > maxCachedPartitions {
		s.partitions = before // unchanged: the larger list is a copy
		m.metrics.SessionsRefused.Add(1)
		return nil, errTooManySessions
	}
	m.cached += grown
	s.next()
	return s.rotated(), nil
}

// change adds the partitions in add that the session does not have yet, and removes those in forget.
func (s *session) change(add, forget []PartitionID) {
	if len(add)+len(forget) == 0 {
		return
	}
	has := make(map[PartitionID]bool, len(s.partitions)+len(add))
	for _, p := range s.partitions {
		has[p] = true
	}
	for _, p := range add {
		if !has[p] {
			has[p] = true
			s.partitions = append(s.partitions, p)
		}
	}
	for _, p := range forget {
		delete(has, p)
	}
	s.partitions = slices.DeleteFunc(s.partitions, func(p PartitionID) bool { return !has[p] })
}

// next advances the session epoch.
func (s *session) next() {
	if s.epoch == math.MaxInt32 {
		s.epoch = 0
	}
	s.epoch++
}

// rotated returns a copy of the partitions, rotated by the session epoch.
func (s *session) rotated() []PartitionID {
	if len(s.partitions) == 0 {
		return nil
	}
	first := int(s.epoch) % len(s.partitions)
	return append(slices.Clone(s.partitions[first:]), s.partitions[:first]...)
}

// Acknowledging checks and advances the session epoch for a ShareAcknowledge request. Errors:
// SHARE_SESSION_NOT_FOUND, INVALID_SHARE_SESSION_EPOCH.
func (m *Manager) Acknowledging(group, member string, epoch int32) *protocol.Error {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.sessions[sessionKey{group, member}]
	switch {
	case epoch == OpenSession:
		return errWrongEpoch
	case s == nil:
		return errNoSession
	case epoch == CloseSession:
		return nil
	case epoch != s.epoch:
		return errWrongEpoch
	}
	s.next()
	return nil
}

// CloseSession closes a member's session and releases its unacknowledged records.
func (m *Manager) CloseSession(group, member string) {
	m.mu.Lock()
	s := m.sessions[sessionKey{group, member}]
	m.mu.Unlock()
	if s != nil {
		m.close(s)
	}
}

// Disconnected closes the sessions that were opened on a connection.
func (m *Manager) Disconnected(connection any) {
	m.mu.Lock()
	var ended []*session
	for _, s := range m.sessions {
		if s.connection == connection {
			ended = append(ended, s)
		}
	}
	m.mu.Unlock()
	slices.SortFunc(ended, func(a, b *session) int {
		return cmp.Or(strings.Compare(a.group, b.group), strings.Compare(a.member, b.member))
	})
	for _, s := range ended {
		m.close(s)
	}
}

// hasMembers reports whether members of a group have sessions here.
func (m *Manager) hasMembers(group string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.members[group] > 0
}

// close closes a session. After a group's last session, its share-partitions are unloaded, because
// their essential state is already stored.
func (m *Manager) close(s *session) {
	m.mu.Lock()
	if m.sessions[s.sessionKey] != s {
		m.mu.Unlock()
		return
	}
	delete(m.sessions, s.sessionKey)
	m.cached -= cap(s.partitions)
	m.members[s.group]--
	last := m.members[s.group] == 0
	var used, idle []*Partition
	for _, id := range s.partitions {
		if p := m.partitions[state.Key{Group: s.group, Topic: id.Topic, Partition: id.Partition}]; p != nil {
			used = append(used, p)
		}
	}
	if last {
		delete(m.members, s.group)
		var keys []state.Key
		for k := range m.partitions {
			if k.Group == s.group {
				keys = append(keys, k)
			}
		}
		slices.SortFunc(keys, state.Key.Compare)
		for _, k := range keys {
			idle = append(idle, m.partitions[k])
		}
	}
	m.mu.Unlock()
	for _, p := range used {
		p.Release(s.member)
	}
	for _, p := range idle {
		p.closeIfUnused()
	}
}
