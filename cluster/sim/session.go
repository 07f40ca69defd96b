package sim

import (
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
}

// send notes that c sends a heartbeat to the coordinator of a group.
func (s *session) send(c *client, groupID string) {
	s.sent, s.node = c.w.elapsed(), c.coordinators[coordinated{coordinator.KeyGroup, groupID}]
}

// renew records that the last heartbeat succeeded. A heartbeat that changes nothing is not
// replicated. So, as in Kafka, a coordinator that has not yet learned of its successor still accepts
// it. The successor starts the session timer when it loads the group. Such a heartbeat therefore
// counts as sent at the time the old coordinator lost the partition.
func (s *session) renew(w *world, groupID string) {
	began := s.sent
	if at, ok := w.deposed(s.node, groupID); ok {
		began = min(began, at)
	}
	s.until = max(s.until, began+sessionTimeout)
}

// deposed returns when a node stopped being the coordinator of a group, if the node is a former coordinator.
func (w *world) deposed(node int32, groupID string) (at time.Duration, ok bool) {
	if log := w.checks.logNamed(partition{group.TopicName, protocol.CoordinatorPartition(groupID, partitions)}); log != nil {
		at, ok = log.deposed[node]
	}
	return at, ok
}
