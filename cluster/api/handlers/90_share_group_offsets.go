package handlers

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/protocol"
)

// DescribeShareGroupOffsets (key 90) versions 0-1, AlterShareGroupOffsets (91) version 0 and
// DeleteShareGroupOffsets (92) version 0.
//
// Describe returns a share group's start offset for each partition: the first record that may still
// be delivered. For an empty group, Alter resets these offsets, and Delete removes those of whole
// topics, so that the group's offset reset config applies again (KIP-932).
// Describe v1 lag (KIP-1226).
func handle90ShareGroupOffsets(b *Broker, r *Request) {
	req := protocol.NewRequest(r.Key, r.Version)
	if !r.Decode(req) {
		return
	}
	if !b.enabled(r.Key) {
		r.Reply(Refusal(req, protocol.UnsupportedVersion))
		return
	}
	r.Async()
	switch req := req.(type) {
	case *kmsg.DescribeShareGroupOffsetsRequest:
		b.Groups.DescribeShareGroupOffsets(req, func(resp *kmsg.DescribeShareGroupOffsetsResponse) { r.Reply(resp) })
	case *kmsg.AlterShareGroupOffsetsRequest:
		b.alterShareOffsets(r, req)
	case *kmsg.DeleteShareGroupOffsetsRequest:
		b.deleteShareOffsets(r, req)
	}
}

func (b *Broker) alterShareOffsets(r *Request, req *kmsg.AlterShareGroupOffsetsRequest) {
	b.withOldOffsets([]string{req.GroupID}, func(old map[string][]group.OffsetChange) {
		b.Groups.AlterShareGroupOffsets(req, func(resp *kmsg.AlterShareGroupOffsetsResponse) {
			var altered []group.OffsetChange
			for _, t := range req.Topics {
				known, exists := b.Image().Topic(t.Topic)
				for _, p := range t.Partitions {
					if exists && p.Partition >= 0 && int(p.Partition) < len(known.Partitions) {
						altered = append(altered, group.OffsetChange{Topic: known.Name, Partition: p.Partition, Old: -1, New: p.StartOffset})
					}
				}
			}
			b.auditOffsets(r, req.GroupID, offsetsIn(old[req.GroupID], altered), resultOf(resp))
			r.Reply(resp)
		})
	})
}

func (b *Broker) deleteShareOffsets(r *Request, req *kmsg.DeleteShareGroupOffsetsRequest) {
	b.withOldOffsets([]string{req.GroupID}, func(old map[string][]group.OffsetChange) {
		b.Groups.DeleteShareGroupOffsets(req, func(resp *kmsg.DeleteShareGroupOffsetsResponse) {
			named := map[string]bool{}
			for _, t := range req.Topics {
				named[t.Topic] = true
			}
			deleted := slices.DeleteFunc(old[req.GroupID], func(c group.OffsetChange) bool { return !named[c.Topic] })
			b.auditOffsets(r, req.GroupID, deleted, resultOf(resp))
			r.Reply(resp)
		})
	})
}
