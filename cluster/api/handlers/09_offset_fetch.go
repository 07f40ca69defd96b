package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

// OffsetFetch (key 9), versions 1-10.
//
// Returns a group's committed offsets. The offset is -1, without an error, if nothing is committed or
// the topic name or group is unknown. With require_stable, partitions with a pending transactional
// commit get UNSTABLE_OFFSET_COMMIT (KIP-447).
// v2 null topics mean all, group-level error · v5 leader epoch · v6 flexible · v7 require_stable · v8
// several groups (KIP-709) · v9 member id and epoch, which classic groups ignore · v10 topic ids; an
// unknown id gets UNKNOWN_TOPIC_ID.
func handle09OffsetFetch(b *Broker, r *Request) {
	req := kmsg.NewPtrOffsetFetchRequest()
	if !r.Decode(req) {
		return
	}
	r.Async()
	b.Groups.OffsetFetch(req, func(resp *kmsg.OffsetFetchResponse) { r.Reply(resp) })
}
