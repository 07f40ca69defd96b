package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// ShareGroupHeartbeat (key 76), version 1.
//
// A share group member uses it to join, to report its subscription, and to leave (KIP-932). The
// response has the member epoch, and the assignment if that changed or the member sent its
// subscription. The first members of a group get their assignment one heartbeat later, once the share
// partition state is initialized. While share.version is 0, the result is UNSUPPORTED_VERSION.
func handle76ShareGroupHeartbeat(b *Broker, r *Request) {
	req := kmsg.NewPtrShareGroupHeartbeatRequest()
	if !r.Decode(req) {
		return
	}
	if !b.enabled(r.Key) {
		resp := kmsg.NewPtrShareGroupHeartbeatResponse()
		resp.ErrorCode = int16(protocol.UnsupportedVersion)
		r.Reply(resp)
		return
	}
	r.Async()
	client := groupClient(r)
	heartbeat := func(wait *protocol.Error) {
		client.Held = wait != nil
		b.Groups.ShareGroupHeartbeat(client, req, func(resp *kmsg.ShareGroupHeartbeatResponse) { r.Reply(resp) })
	}
	switch {
	case req.MemberEpoch < 0:
		heartbeat(nil)
	case len(req.SubscribedTopicNames) > 0:
		b.Links.Admit(req.GroupID, req.SubscribedTopicNames, heartbeat)
	default:
		b.Links.AdmitHeartbeat(req.GroupID, heartbeat)
	}
}
