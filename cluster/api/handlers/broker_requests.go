package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// handleBrokerRequest handles the requests that brokers send to the controller:
//
//   - AlterPartition (key 56), versions 2-3: ISR changes (KIP-497); v3 broker epochs (KIP-903)
//   - BrokerRegistration (key 62), versions 0-4: v2 log directories (KIP-858), v4 previous broker
//     epoch (KIP-966)
//   - BrokerHeartbeat (key 63), versions 0-2: v1 failed log directories (KIP-858), v2 cordoned ones
//     (KIP-1066)
//   - AllocateProducerIds (key 67), version 0
//   - AssignReplicasToDirs (key 73), version 0 (KIP-858)
func handleBrokerRequest(b *Broker, r *Request) {
	req := protocol.NewRequest(r.Key, r.Version)
	if !r.Decode(req) {
		return
	}
	if h, ok := req.(*kmsg.BrokerHeartbeatRequest); ok {
		r.Client.broker.Store(h.BrokerID + 1)
	}
	r.Async()
	b.Control.Serve(req, func(resp kmsg.Response) { r.Reply(resp) })
}
