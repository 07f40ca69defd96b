package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/engine"
	"kserver/protocol"
)

// AddOffsetsToTxn (key 25), versions 0-4.
//
// Adds the partition of __consumer_offsets that holds a group to a producer's transaction. v2
// PRODUCER_FENCED · v3 flexible · v4 TRANSACTION_ABORTABLE. Clients that use transaction version 2 do
// not send it.
func handle25AddOffsetsToTxn(b *Broker, r *Request) {
	req := kmsg.NewPtrAddOffsetsToTxnRequest()
	if !r.Decode(req) {
		return
	}
	r.Async()
	offsets := engine.TopicPartition{Topic: protocol.ConsumerOffsetsTopic, Partition: b.Groups.PartitionFor(req.Group)}
	b.Transactions.AddOffsetsToTxn(req, offsets, func(resp *kmsg.AddOffsetsToTxnResponse) { r.Reply(resp) })
}
