package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

// OffsetDelete (key 47), version 0 (KIP-496).
//
// Deletes a group's offsets for individual partitions, and responds when the deletion is durable.
// Topics that the group subscribes to get GROUP_SUBSCRIBED_TO_TOPIC. If the protocol type is not
// "consumer", no offsets can be deleted while the group has members. The API has no flexible version.
func handle47OffsetDelete(b *Broker, r *Request) {
	req := kmsg.NewPtrOffsetDeleteRequest()
	if !r.Decode(req) {
		return
	}
	r.Async()
	b.Groups.OffsetDelete(req, func(resp *kmsg.OffsetDeleteResponse) { r.Reply(resp) })
}
