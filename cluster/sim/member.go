package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

const (
	consumerGroup = "readers"
	// heartbeatPause is the longest time between two heartbeats of a member.
	heartbeatPause = 500 * time.Millisecond
	// sessionTimeout is how long a group keeps a member that sends no heartbeats.
	sessionTimeout = 6 * time.Second
	// rebalanceTimeout is how long a group keeps a member that does not confirm a revocation.
	rebalanceTimeout = 10 * time.Second
)

// member is a member of a consumer group with broker-side assignment (KIP-848). It consumes nothing.
// It checks that a partition has at most one owner at a time, and that every partition has an owner at
// the end. Sometimes a member leaves and a new member joins.
type member struct {
	*client
	name  string
	epoch int32
	topic [16]byte
	owns  []int32
	// told is set if the coordinator knows what the member owns. Otherwise the next heartbeat reports it.
	told    bool
	session session
}

func (w *world) join() {
	m := &member{client: w.newClient("member of a consumer group")}
	w.members = append(w.members, m)
	m.begin()
}

// begin joins the group with a new member id.
func (m *member) begin() {
	m.w.joined++
	m.name, m.epoch, m.told = fmt.Sprintf("%d-%d", m.id, m.w.joined), 0, false
	m.heartbeat()
}

func (m *member) heartbeat() {
	name := m.name
	m.askCoordinator(coordinator.KeyGroup, consumerGroup, m.request, func(r kmsg.Response) {
		if m.name != name {
			return
		}
		m.answered(r)
	})
}

// request builds a heartbeat. It includes the member's full state after a change or a lost response.
func (m *member) request() kmsg.Request {
	m.session.send(m.client, consumerGroup)
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.MemberEpoch = 1, consumerGroup, m.name, m.epoch
	if m.told {
		return req
	}
	req.RebalanceTimeoutMillis, req.SubscribedTopicNames = int32(rebalanceTimeout.Milliseconds()), []string{topicName}
	req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	if len(m.owns) > 0 {
		req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: m.topic, Partitions: m.owns})
	}
	return req
}

func (m *member) answered(r kmsg.Response) {
	code := protocol.RequestTimedOut
	if r != nil {
		code = protocol.ErrorCode(r.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode)
	}
	m.w.note("client %d: heartbeat of %s in epoch %d, owner of %v: %s", m.id, m.name, m.epoch, m.owns, code)
	switch code {
	case protocol.None:
		m.told = true
		owned := m.owns
		m.take(r.(*kmsg.ConsumerGroupHeartbeatResponse))
		m.session.renew(m.w, consumerGroup, revoked(owned, m.owns))
	case protocol.RequestTimedOut, protocol.NotCoordinator, protocol.CoordinatorNotAvailable, protocol.CoordinatorLoadInProgress:
		m.told = false
		m.lose(coordinator.KeyGroup, consumerGroup)
	case protocol.FencedMemberEpoch, protocol.UnknownMemberID:
		m.owns = nil
		m.epoch, m.told = 0, false
	default:
		m.w.failf("a heartbeat of %s is refused: %s", m.name, code)
	}
	m.w.AfterFunc(m.w.upTo(heartbeatPause), m.next)
}

// take applies the assignment in a response, and checks that no other live member owns its partitions.
func (m *member) take(r *kmsg.ConsumerGroupHeartbeatResponse) {
	if r.MemberEpoch < m.epoch {
		m.w.failf("the epoch of %s goes back from %d to %d", m.name, m.epoch, r.MemberEpoch)
	}
	m.epoch = r.MemberEpoch
	if r.Assignment == nil {
		return
	}
	var assigned []int32
	for _, t := range r.Assignment.Topics {
		m.topic, assigned = t.TopicID, t.Partitions
	}
	if !slices.Equal(assigned, m.owns) {
		m.told = false
	}
	for _, p := range assigned {
		for _, other := range m.w.members {
			if other != m && slices.Contains(other.owns, p) && other.session.holds(m.w, consumerGroup, other.name) {
				m.w.failf("%s is assigned partition %d, which %s still owns", m.name, p, other.name)
			}
		}
	}
	m.owns = slices.Clone(assigned)
}

// next sends the next heartbeat, or sometimes leaves the group.
func (m *member) next() {
	switch {
	case m.w.healing:
		m.idle = m.w.owned() == partitions
	case m.w.chance(0.02):
		m.leave()
		return
	}
	m.heartbeat()
}

// leave sends a leave heartbeat and then, whatever the result, joins as a new member.
func (m *member) leave() {
	m.owns, m.epoch = nil, -1
	m.told = true
	name := m.name
	m.askCoordinator(coordinator.KeyGroup, consumerGroup, m.request, func(kmsg.Response) {
		if m.name == name {
			m.begin()
		}
	})
}

// owned is how many partitions have an owner.
func (w *world) owned() (n int) {
	for _, m := range w.members {
		n += len(m.owns)
	}
	return n
}
