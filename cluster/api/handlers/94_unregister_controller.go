package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// UnregisterController (key 94), version 0.
//
// Removes the registration of a controller that is permanently gone. It does not change the voters;
// RemoveRaftVoter does. Below metadata.version 4.4-IV2, the result is UNSUPPORTED_VERSION.
//
// Only Kafka's controllers register. For one of kserver's the request succeeds, and changes nothing.
func handle94UnregisterController(b *Broker, r *Request) {
	var req kmsg.UnregisterControllerRequest
	if !r.Decode(&req) {
		return
	}
	b.Controller.UnregisterController(alterTimeout, req.ControllerID, respondOnWorker(b, r, func(err *protocol.Error) {
		resp := kmsg.NewPtrUnregisterControllerResponse()
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
		r.Reply(resp)
	}))
}
