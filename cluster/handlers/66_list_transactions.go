package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

// ListTransactions (key 66), versions 0-2 (KIP-664).
//
// The transactional ids that this broker coordinates.
// v1 only those whose transaction is older than a duration (KIP-994) · v2 only those that match a pattern, in RE2 syntax
// (KIP-1152).
// Brokers mark their requests with a tagged field, and get a report that ACLs do not filter (txn.Report).
func handle66ListTransactions(b *Broker, r *Request) {
	req := kmsg.NewPtrListTransactionsRequest()
	if !r.Decode(req) {
		return
	}
	r.Async()
	b.Transactions.ListTransactions(req, func(resp *kmsg.ListTransactionsResponse) { r.Reply(resp) })
}
