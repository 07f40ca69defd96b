package handlers

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
)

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
	b.withOldOffsets([]string{req.Group}, func(old map[string][]group.OffsetChange) {
		b.Groups.OffsetDelete(req, func(resp *kmsg.OffsetDeleteResponse) {
			var asked []group.OffsetChange
			for _, t := range req.Topics {
				for _, p := range t.Partitions {
					asked = append(asked, group.OffsetChange{Topic: t.Topic, Partition: p.Partition, Old: -1, New: -1})
				}
			}
			deleted := slices.DeleteFunc(offsetsIn(old[req.Group], asked), func(c group.OffsetChange) bool { return c.Old < 0 })
			b.auditOffsets(r, req.Group, deleted, resultOf(resp))
			r.Reply(resp)
		})
	})
}
