package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// ConsumerGroupHeartbeat (key 68), versions 0-1.
//
// A consumer group member uses it to join, to report its subscription and owned partitions, and to
// leave (KIP-848). The response has the member epoch, and the assignment if that changed or the
// member sent its full state. While group.version is 0, the result is UNSUPPORTED_VERSION.
// A member that waits for a cluster link is served, but gets no partition of a mirror that its group does not read yet.
// v1 subscription by regular expression; the member generates its own id (KIP-1082).
func handle68ConsumerGroupHeartbeat(b *Broker, r *Request) {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	if !r.Decode(req) {
		return
	}
	if !b.enabled(r.Key) {
		r.Reply(&kmsg.ConsumerGroupHeartbeatResponse{ErrorCode: int16(protocol.UnsupportedVersion)})
		return
	}
	r.Async()
	client := groupClient(r)
	heartbeat := func(held bool) {
		client.Held = held
		b.Groups.ConsumerGroupHeartbeat(client, req, func(resp *kmsg.ConsumerGroupHeartbeatResponse) { r.Reply(resp) })
	}
	admitted := func(err *protocol.Error) { heartbeat(err != nil) }
	switch {
	case req.MemberEpoch < 0:
		heartbeat(false)
	case b.Image().HasLinks() && b.Groups.Holds(req.Group, req.MemberID): // librdkafka waits only one interval for the response
		heartbeat(true)
	case req.SubscribedTopicRegex != nil && *req.SubscribedTopicRegex != "":
		b.Links.Admit(req.Group, nil, admitted)
	case len(req.SubscribedTopicNames) > 0:
		b.Links.Admit(req.Group, req.SubscribedTopicNames, admitted)
	default:
		b.Links.AdmitHeartbeat(req.Group, admitted)
	}
}
