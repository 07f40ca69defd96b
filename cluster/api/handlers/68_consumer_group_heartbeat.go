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
// v1 subscription by regular expression; the member generates its own id (KIP-1082).
func handle68ConsumerGroupHeartbeat(b *Broker, r *Request) {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	if !r.Decode(req) {
		return
	}
	if !b.enabled(r.Key) {
		r.Reply(consumerRefusal(protocol.UnsupportedVersion, nil))
		return
	}
	r.Async()
	client := groupClient(r)
	heartbeat := func() {
		b.Groups.ConsumerGroupHeartbeat(client, req, func(resp *kmsg.ConsumerGroupHeartbeatResponse) { r.Reply(resp) })
	}
	admitted := ifAdmitted(r, consumerRefusal, heartbeat)
	if req.MemberEpoch > 0 { // a refusal would end its session, while it goes on reading its other topics
		admitted = func(err *protocol.Error) {
			client.Held = err != nil
			heartbeat()
		}
	}
	switch {
	case req.MemberEpoch < 0:
		heartbeat()
	case req.SubscribedTopicRegex != nil && *req.SubscribedTopicRegex != "":
		b.Links.Admit(req.Group, nil, admitted)
	case len(req.SubscribedTopicNames) > 0:
		b.Links.Admit(req.Group, req.SubscribedTopicNames, admitted)
	default:
		b.Links.AdmitHeartbeat(req.Group, admitted)
	}
}

func consumerRefusal(code protocol.ErrorCode, message *string) kmsg.Response {
	resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	resp.ErrorCode, resp.ErrorMessage = int16(code), message
	return resp
}
