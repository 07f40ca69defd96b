package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

// ListTransactions (key 66), versions 0-2 (KIP-664).
//
// Lists the transactional ids that this broker coordinates. Brokers mark their own requests with a
// tagged field, and get a report that ACLs do not filter (txn.Report).
// v1 filter by transaction duration (KIP-994) · v2 filter by id pattern, in RE2 syntax (KIP-1152).
func handle66ListTransactions(b *Broker, r *Request) {
	req := kmsg.NewPtrListTransactionsRequest()
	if !r.Decode(req) {
		return
	}
	r.Async()
	b.Transactions.ListTransactions(req, func(resp *kmsg.ListTransactionsResponse) { r.Reply(resp) })
}
