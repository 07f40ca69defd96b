package sim

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// newcomer is the first member of a group that is created in the middle of a history. It has finished
// when it has its assignment.
type newcomer struct {
	*client
	group, name string
	epoch       int32
}

// newGroup starts a classic, a consumer or a share group.
func (w *world) newGroup(*machine) bool {
	n := &newcomer{client: w.newClient("first member of a group")}
	n.group, n.name = fmt.Sprint("new-", n.id), fmt.Sprintf("%036d", n.id)
	pick(w, func() { n.joinClassic("") }, n.joinConsumers, n.joinSharers, n.joinSharers)()
	return true
}

// exchange sends a request to the coordinator. If there is no response, it calls retry after a backoff.
func (n *newcomer) exchange(req kmsg.Request, retry func(), done func(kmsg.Response)) {
	n.askCoordinator(coordinator.KeyGroup, n.group, func() kmsg.Request { return req }, func(r kmsg.Response) {
		if r == nil {
			n.again(retry)
			return
		}
		done(r)
	})
}

// goOn calls next after a pause, unless the member has its assignment.
func (n *newcomer) goOn(errorCode int16, epoch int32, next func()) {
	code := protocol.ErrorCode(errorCode)
	n.w.note("client %d: joining %s in epoch %d: %s", n.id, n.group, n.epoch, code)
	switch code {
	case protocol.None:
		n.epoch = epoch
	case protocol.FencedMemberEpoch, protocol.UnknownMemberID, protocol.GroupIDNotFound,
		protocol.RebalanceInProgress, protocol.IllegalGeneration:
		n.epoch = 0
	case protocol.RequestTimedOut, protocol.NotCoordinator, protocol.CoordinatorNotAvailable, protocol.CoordinatorLoadInProgress:
		n.lose(coordinator.KeyGroup, n.group)
	default:
		n.w.failf("the first member of %s is refused: %s", n.group, code)
	}
	if !n.idle {
		n.w.AfterFunc(n.w.upTo(heartbeatPause), next)
	}
}

func (n *newcomer) joinSharers() {
	req := kmsg.NewPtrShareGroupHeartbeatRequest()
	req.Version, req.GroupID, req.MemberID, req.MemberEpoch = 1, n.group, n.name, n.epoch
	req.SubscribedTopicNames = []string{topicName}
	n.exchange(req, n.joinSharers, func(resp kmsg.Response) {
		r := resp.(*kmsg.ShareGroupHeartbeatResponse)
		n.idle = r.Assignment != nil && len(r.Assignment.TopicPartitions) == 1 && len(r.Assignment.TopicPartitions[0].Partitions) == partitions
		n.goOn(r.ErrorCode, r.MemberEpoch, n.joinSharers)
	})
}

func (n *newcomer) joinConsumers() {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.MemberEpoch = 1, n.group, n.name, n.epoch
	req.RebalanceTimeoutMillis, req.SubscribedTopicNames = 10_000, []string{topicName}
	req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	n.exchange(req, n.joinConsumers, func(resp kmsg.Response) {
		r := resp.(*kmsg.ConsumerGroupHeartbeatResponse)
		n.idle = r.Assignment != nil && len(r.Assignment.Topics) == 1 && len(r.Assignment.Topics[0].Partitions) == partitions
		n.goOn(r.ErrorCode, r.MemberEpoch, n.joinConsumers)
	})
}

// joinClassic joins with the member id that the coordinator has given, or "" to get one.
func (n *newcomer) joinClassic(id string) {
	restart := func() { n.joinClassic("") }
	req := kmsg.NewPtrJoinGroupRequest()
	req.Version, req.Group, req.MemberID, req.ProtocolType = 5, n.group, id, "sim"
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = int32(sessionTimeout.Milliseconds()), 1000
	req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "all"}}
	n.exchange(req, func() { n.joinClassic(id) }, func(resp kmsg.Response) {
		switch r := resp.(*kmsg.JoinGroupResponse); protocol.ErrorCode(r.ErrorCode) {
		case protocol.MemberIDRequired:
			n.joinClassic(r.MemberID)
		case protocol.None:
			n.syncClassic(r, restart)
		default:
			n.goOn(r.ErrorCode, 0, restart)
		}
	})
}

// syncClassic assigns the topic to the member itself.
func (n *newcomer) syncClassic(joined *kmsg.JoinGroupResponse, restart func()) {
	req := kmsg.NewPtrSyncGroupRequest()
	req.Version, req.Group, req.MemberID, req.Generation = 3, n.group, joined.MemberID, joined.Generation
	req.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: joined.MemberID, MemberAssignment: []byte(topicName)}}
	n.exchange(req, func() { n.joinClassic(joined.MemberID) }, func(resp kmsg.Response) {
		r := resp.(*kmsg.SyncGroupResponse)
		n.idle = string(r.MemberAssignment) == topicName
		n.goOn(r.ErrorCode, 0, restart)
	})
}
