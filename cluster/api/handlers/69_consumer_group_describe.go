package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

// ConsumerGroupDescribe (key 69), versions 0-1.
//
// Returns the state, epochs and members of consumer groups, with each member's current and target
// assignment (KIP-848). A group of another type gets GROUP_ID_NOT_FOUND.
// v1 member type: whether the member uses the classic protocol.
func handle69ConsumerGroupDescribe(b *Broker, r *Request) {
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	if !r.Decode(req) {
		return
	}
	r.Client.groups.described()
	r.Async()
	b.Groups.ConsumerGroupDescribe(req, func(resp *kmsg.ConsumerGroupDescribeResponse) { r.Reply(resp) })
}
