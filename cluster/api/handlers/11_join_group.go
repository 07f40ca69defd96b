package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/protocol"
)

// JoinGroup (key 11), versions 0-9.
//
// Joins a classic group. The request waits in the group coordinator until the join phase ends, which
// may take as long as the group's rebalance timeout.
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
	if topics, consumes := group.Subscription(req); consumes { // also a known member may have a new topic
		b.Links.Admit(req.Group, topics, ifAdmitted(r, joinRefusal, join))
	} else {
		join()
	}
}

func joinRefusal(code protocol.ErrorCode, _ *string) kmsg.Response {
	return &kmsg.JoinGroupResponse{ErrorCode: int16(code), Generation: -1, Protocol: new("")}
}
