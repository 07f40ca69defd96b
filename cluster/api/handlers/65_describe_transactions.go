package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

// DescribeTransactions (key 65), version 0 (KIP-664).
//
// Returns the state of transactional ids that this broker coordinates, with the partitions on which
// their transactions are still open.
func handle65DescribeTransactions(b *Broker, r *Request) {
	req := kmsg.NewPtrDescribeTransactionsRequest()
	if !r.Decode(req) {
		return
	}
	r.Async()
	b.Transactions.DescribeTransactions(req, func(resp *kmsg.DescribeTransactionsResponse) { r.Reply(resp) })
}
