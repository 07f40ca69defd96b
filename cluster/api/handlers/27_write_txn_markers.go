package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

// WriteTxnMarkers (key 27), versions 0-2.
//
// Ends transactions on partitions that this broker leads. It is sent by coordinators, and by
// administrators to abort a hanging transaction. The response waits for the in-sync replicas.
// v2 the transaction version under which the transaction ended (KIP-1228).
func handle27WriteTxnMarkers(b *Broker, r *Request) {
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	if !r.Decode(req) {
		return
	}
	r.Async()
	b.TxnRouter.Markers.Write(req, func(resp *kmsg.WriteTxnMarkersResponse) { r.Reply(resp) })
}
