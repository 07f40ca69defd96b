package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

// OffsetCommit (key 8), versions 1-10.
//
// Stores a group's offsets and responds when they are durable. A member's commit also keeps its
// session alive. Generation -1 without a member id marks a client that only stores offsets; the group
// must then be Empty or new. A missing partition gets UNKNOWN_TOPIC_OR_PARTITION, and an unknown
// topic id UNKNOWN_TOPIC_ID. The connection's next commit or Heartbeat does not wait for the response,
// so asynchronous commits share a sync (GroupPipeline).
// v1 the time of each commit · v2-4 retention_time_ms, kept with each offset · v6 leader epoch · v7 group instance id · v8
// flexible · v9 an unknown group gets GROUP_ID_NOT_FOUND instead of ILLEGAL_GENERATION (KIP-848) ·
// v10 topic ids instead of names.
func handle08OffsetCommit(b *Broker, r *Request) {
	req := kmsg.NewPtrOffsetCommitRequest()
	if !r.Decode(req) {
		return
	}
	observe := b.commitObserver(r, req)
	r.Async()
	b.Groups.ObservedCommit(req, observe, func(resp *kmsg.OffsetCommitResponse) { r.Reply(resp) })
}
