package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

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
	b.Groups.DeleteGroups(req, func(resp *kmsg.DeleteGroupsResponse) { r.Reply(resp) })
}
