package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/protocol"
)

// JoinGroup (key 11), versions 0-9.
//
// Joins a classic group. The request waits in the group coordinator until the join phase ends, which
// may take as long as the group's rebalance timeout. A member that waits for a cluster link joins too, unless its
// assignor is unknown: that gets COORDINATOR_LOAD_IN_PROGRESS, which the Java client repeats without limit.
// v1 rebalance timeout (v0: the session timeout) · v4 a first join without a member id gets
// MEMBER_ID_REQUIRED and an id to join with (KIP-394) · v5 group instance id (KIP-345) · v6 flexible
// · v7 protocol type, nullable protocol name (KIP-559) · v8 reason (KIP-800) · v9 skip_assignment
// (KIP-814).
func handle11JoinGroup(b *Broker, r *Request) {
	req := kmsg.NewPtrJoinGroupRequest()
	if !r.Decode(req) {
		return
	}
	r.Async()
	client := groupClient(r)
	join := func() { b.Groups.JoinGroup(client, req, func(resp *kmsg.JoinGroupResponse) { r.Reply(resp) }) }
	topics, consumes := group.Subscription(req)
	if !consumes {
		join()
		return
	}
	b.Links.Admit(req.Group, topics, func(err *protocol.Error) { // also a known member may have a new topic
		client.Held = err != nil
		if client.Held && !group.MayHold(req) {
			r.Reply(&kmsg.JoinGroupResponse{ErrorCode: int16(err.Code), Generation: -1, Protocol: new("")})
			return
		}
		join()
	})
}
