package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

// ShareGroupDescribe (key 77), version 1.
//
// Returns the state, epochs and members of share groups, with each member's assignment (KIP-932). A
// group of another type gets GROUP_ID_NOT_FOUND.
func handle77ShareGroupDescribe(b *Broker, r *Request) {
	req := kmsg.NewPtrShareGroupDescribeRequest()
	if !r.Decode(req) {
		return
	}
	r.Async()
	b.Groups.ShareGroupDescribe(req, func(resp *kmsg.ShareGroupDescribeResponse) { r.Reply(resp) })
}
