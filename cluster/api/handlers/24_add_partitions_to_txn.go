package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

// AddPartitionsToTxn (key 24), versions 0-5.
//
// Adds partitions to a producer's transaction; the first partition starts the transaction. If one
// partition does not exist, none is added, and the others get OPERATION_NOT_ATTEMPTED. While the
// markers of the previous transaction are being written, the request waits briefly.
// v2 PRODUCER_FENCED · v3 flexible · v4 sent by brokers only: several transactions, and verify_only
// (KIP-890) · v5 TRANSACTION_ABORTABLE.
func handle24AddPartitionsToTxn(b *Broker, r *Request) {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	if !r.Decode(req) {
		return
	}
	r.Async()
	b.Transactions.AddPartitionsToTxn(req, func(resp *kmsg.AddPartitionsToTxnResponse) { r.Reply(resp) })
}
