package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

// EndTxn (key 26), versions 0-5.
//
// Commits or aborts a producer's transaction. The response is sent when the decision is durable; the
// markers are written to the partitions afterwards.
// v2 PRODUCER_FENCED · v3 flexible · v4 TRANSACTION_ABORTABLE · v5 bumps the producer epoch and
// returns the new one (KIP-890).
func handle26EndTxn(b *Broker, r *Request) {
	req := kmsg.NewPtrEndTxnRequest()
	if !r.Decode(req) {
		return
	}
	r.Async()
	b.Transactions.EndTxn(req, func(resp *kmsg.EndTxnResponse) { r.Reply(resp) })
}
