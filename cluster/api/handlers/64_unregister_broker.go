package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// UnregisterBroker (key 64), version 0 (KIP-500).
//
// Removes the registration of a broker that is permanently gone. Unlike Kafka, kserver returns
// INVALID_REQUEST for the broker that runs on the active controller's own node: a single-node cluster
// would otherwise have no broker until its restart.
func handle64UnregisterBroker(b *Broker, r *Request) {
	var req kmsg.UnregisterBrokerRequest
	if !r.Decode(&req) {
		return
	}
	b.Controller.UnregisterBroker(alterTimeout, req.BrokerID, respondOnWorker(b, r, func(err *protocol.Error) {
		resp := kmsg.NewPtrUnregisterBrokerResponse()
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
		r.Reply(resp)
	}))
}
