package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

// TxnOffsetCommit (key 28), versions 0-6.
//
// Commits a group's offsets as part of a transaction. They take effect when the transaction commits.
// Until then, an OffsetFetch with require_stable gets UNSTABLE_OFFSET_COMMIT.
// v2 leader epoch · v3 flexible, member id, generation and instance id (KIP-447) · v4
// TRANSACTION_ABORTABLE · v5 also adds the offsets to the transaction, replacing AddOffsetsToTxn
// (KIP-890) · v6 topic ids instead of names; GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH instead of
// ILLEGAL_GENERATION (KIP-1319).
func handle28TxnOffsetCommit(b *Broker, r *Request) {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	if !r.Decode(req) {
		return
	}
	r.Async()
	b.Groups.TxnOffsetCommit(req, func(resp *kmsg.TxnOffsetCommitResponse) { r.Reply(resp) })
}
