package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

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
		b.Groups.AlterShareGroupOffsets(req, func(resp *kmsg.AlterShareGroupOffsetsResponse) { r.Reply(resp) })
	case *kmsg.DeleteShareGroupOffsetsRequest:
		b.Groups.DeleteShareGroupOffsets(req, func(resp *kmsg.DeleteShareGroupOffsetsResponse) { r.Reply(resp) })
	}
}
