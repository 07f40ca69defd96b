package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/protocol"
)

// DeleteGroups (key 42), versions 0-3.
//
// Deletes empty groups and their offsets, independently of each other, and responds when the deletion
// is durable. A group with members gets NON_EMPTY_GROUP. A group that is named twice gets one result.
// v2 flexible · v3 error message, always null.
func handle42DeleteGroups(b *Broker, r *Request) {
	req := kmsg.NewPtrDeleteGroupsRequest()
	if !r.Decode(req) {
		return
	}
	r.Async()
	b.withOldOffsets(req.Groups, func(old map[string][]group.OffsetChange) {
		b.Groups.DeleteGroups(req, func(resp *kmsg.DeleteGroupsResponse) {
			for _, g := range resp.Groups {
				b.auditOffsets(r, g.Group, old[g.Group], protocol.ErrorCode(g.ErrorCode))
			}
			r.Reply(resp)
		})
	})
}
