package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

// SyncGroup (key 14), versions 0-5.
//
// The group leader sends the assignment, and each member receives its part. Members that arrive
// before the leader wait until the assignment is durable.
// v3 group instance id · v4 flexible · v5 protocol type and name, which are required and must match
// the group's (KIP-559).
func handle14SyncGroup(b *Broker, r *Request) {
	req := kmsg.NewPtrSyncGroupRequest()
	if !r.Decode(req) {
		return
	}
	r.Async()
	b.Groups.SyncGroup(req, func(resp *kmsg.SyncGroupResponse) { r.Reply(resp) })
}
