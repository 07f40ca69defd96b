package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// DescribeGroups (key 15), versions 0-6.
//
// Returns the state, protocol and members of classic groups. Member metadata is included only for a
// Stable group. An unknown group is described as Dead.
// v3 authorized operations · v4 group instance id · v5 flexible · v6 an unknown group gets
// GROUP_ID_NOT_FOUND with a message (KIP-1043).
func handle15DescribeGroups(b *Broker, r *Request) {
	req := kmsg.NewPtrDescribeGroupsRequest()
	if !r.Decode(req) {
		return
	}
	r.Client.groups.described()
	r.Async()
	b.Groups.DescribeGroups(req, func(resp *kmsg.DescribeGroupsResponse) {
		b.Links.Waits(req.Groups, func(reasons []string) {
			for i, why := range reasons {
				if why != "" {
					resp.Groups[i].UnknownTags.Set(protocol.TagMembersWait, []byte(why))
				}
			}
			r.Reply(resp)
		})
	})
}
