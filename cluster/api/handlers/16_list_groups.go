package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

// ListGroups (key 16), versions 0-5.
//
// Lists the groups that this broker coordinates. While any coordinator partition is loading, the
// response has COORDINATOR_LOAD_IN_PROGRESS and no groups.
// v3 flexible · v4 state and states filter (KIP-518) · v5 type and types filter (KIP-848). Filters
// ignore case; unknown names match nothing.
func handle16ListGroups(b *Broker, r *Request) {
	req := kmsg.NewPtrListGroupsRequest()
	if !r.Decode(req) {
		return
	}
	r.Async()
	b.Groups.ListGroups(req, func(resp *kmsg.ListGroupsResponse) { r.Reply(resp) })
}
