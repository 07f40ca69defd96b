package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// InitializeShareGroupState (key 83) version 0, ReadShareGroupState (84) version 0,
// WriteShareGroupState (85) versions 0-1, DeleteShareGroupState (86) version 0 and
// ReadShareGroupStateSummary (87) versions 0-1.
//
// Brokers send these requests to the share coordinator: the leader of the __share_group_state
// partition that the group, topic and partition map to. Writes are committed before the response is
// sent.
// Write and summary v1: the number of records whose delivery is complete (KIP-1226).
func handle83ShareGroupState(b *Broker, r *Request) {
	req := protocol.NewRequest(r.Key, r.Version)
	if !r.Decode(req) {
		return
	}
	r.Async()
	b.ShareStates.Serve(req, func(resp kmsg.Response) { r.Reply(resp) })
}
