package sim

import (
	"bytes"
	"encoding/binary"
	"slices"
	"time"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group"
	"kserver/protocol"
)

// session tracks how long a member of a group is sure to keep its assignment.
type session struct {
	// sent is when the last heartbeat was sent, and node is its destination.
	sent time.Duration
	node int32
	// until is the earliest time at which a coordinator may expire the member.
	until time.Duration
	// settled is when the last heartbeat was sent whose response revoked nothing.
	settled time.Duration
	// leaderEpoch is the highest leader epoch of a coordinator that has accepted a heartbeat.
	leaderEpoch int32
}

// send notes that c sends a heartbeat to the coordinator of a group.
func (s *session) send(c *client, groupID string) {
	s.sent, s.node = c.w.elapsed(), c.coordinators[coordinated{coordinator.KeyGroup, groupID}]
}

// renew records that the last heartbeat succeeded. A heartbeat that changes nothing is not
// replicated. So, as in Kafka, a coordinator that has not yet learned of its successor still accepts
// it. The successor starts the session timer when it loads the group. Such a heartbeat therefore
// counts as sent at the time the old coordinator lost the partition.
//
// If the response revokes something, the rebalance timeout is running too. As in Kafka, it starts when
// the coordinator writes the revocation, which may be long before a response gets through.
func (s *session) renew(w *world, groupID string, revokes bool) {
	began := s.sent
	if at, ok := w.deposed(s.node, groupID); ok {
		began = min(began, at)
	}
	if !revokes {
		s.settled = began
	}
	s.until = max(s.until, min(began+sessionTimeout, s.settled+rebalanceTimeout))
	for epoch, leader := range w.groupLog(groupID).leaders {
		if leader.machine.id == s.node {
			s.leaderEpoch = max(s.leaderEpoch, epoch)
		}
	}
}

// revoked reports whether an assignment has lost anything.
func revoked[T comparable](before, after []T) bool {
	return slices.ContainsFunc(before, func(p T) bool { return !slices.Contains(after, p) })
}

// holds reports whether the member is still sure to have its assignment.
//
// An accepted heartbeat does not protect it from a removal that an earlier coordinator has written
// but not committed. A coordinator that is cut off expires all its members in its own log. If that
// replica is elected again before it has truncated those records, they are committed, although the
// coordinator in between has accepted heartbeats. Kafka does the same: heartbeats are not in the
// log, and a new coordinator replays the log to its end.
func (s *session) holds(w *world, groupID, memberID string) bool {
	if w.elapsed() >= s.until {
		return false
	}
	epoch, removed := w.removal(groupID, memberID)
	return !removed || epoch >= s.leaderEpoch
}

// removal reports whether the last committed record of a member is a tombstone, and returns the leader
// epoch in which that record was written.
func (w *world) removal(groupID, memberID string) (leaderEpoch int32, removed bool) {
	// The keys of a member's records end with its id.
	suffix := append(binary.BigEndian.AppendUint16(nil, uint16(len(memberID))), memberID...)
	for _, b := range w.groupLog(groupID).batches {
		for r, err := range b.Records(1 << 20) {
			if err != nil {
				w.failf("the log of group %s, at offset %d: %w", groupID, b.BaseOffset(), err)
			}
			if bytes.HasSuffix(r.Key, suffix) {
				leaderEpoch, removed = b.PartitionLeaderEpoch(), r.Value == nil
			}
		}
	}
	return leaderEpoch, removed
}

// groupLog returns the partition that stores a group, or nil if its topic does not exist yet.
func (w *world) groupLog(groupID string) *committedLog {
	return w.checks.logNamed(partition{group.TopicName, protocol.CoordinatorPartition(groupID, partitions)})
}

// deposed returns when a node stopped being the coordinator of a group, if the node is a former coordinator.
func (w *world) deposed(node int32, groupID string) (at time.Duration, ok bool) {
	if log := w.groupLog(groupID); log != nil {
		at, ok = log.deposed[node]
	}
	return at, ok
}
