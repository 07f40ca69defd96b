package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

// StreamsGroupDescribe (key 89), versions 0-1.
//
// Returns the state, epochs, topology and members of streams groups, with each member's current and
// target tasks (KIP-1071). A group of another type gets GROUP_ID_NOT_FOUND.
// v1 the assignor's name, and the topology description (KIP-1331), whose status is NOT_STORED.
func handle89StreamsGroupDescribe(b *Broker, r *Request) {
	req := kmsg.NewPtrStreamsGroupDescribeRequest()
	if !r.Decode(req) {
		return
	}
	r.Async()
	b.Groups.StreamsGroupDescribe(req, func(resp *kmsg.StreamsGroupDescribeResponse) { r.Reply(resp) })
}
