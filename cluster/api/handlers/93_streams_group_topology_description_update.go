package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// StreamsGroupTopologyDescriptionUpdate (key 93), version 0 (KIP-1331).
//
// Kafka passes the description to a Java plug-in, and has none by default. kserver responds as Kafka
// does without one, with UNSUPPORTED_VERSION. Clients send this request only if a heartbeat response
// asks for it.
func handle93StreamsGroupTopologyDescriptionUpdate(_ *Broker, r *Request) {
	var req kmsg.StreamsGroupTopologyDescriptionUpdateRequest
	if !r.Decode(&req) {
		return
	}
	resp := kmsg.NewPtrStreamsGroupTopologyDescriptionUpdateResponse()
	resp.ErrorCode = int16(protocol.UnsupportedVersion)
	resp.ErrorMessage = new("The broker has no streams group topology description plugin configured.")
	r.Reply(resp)
}
