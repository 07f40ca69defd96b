package handlers

import (
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/share"
	"kserver/protocol"
)

// ShareAcknowledge (key 79), versions 1-2.
//
// Acknowledges records that a share group member acquired with ShareFetch: 0 gap, 1 accept, 2
// release, 3 reject, 4 renew. The response is sent when the acknowledgements are stored. Those of one
// partition apply atomically. Session epoch -1 closes the session and releases the member's remaining
// records.
// v2 lock renewal (KIP-1222).
func handle79ShareAcknowledge(b *Broker, r *Request) {
	req := kmsg.NewPtrShareAcknowledgeRequest()
	if !r.Decode(req) {
		return
	}
	r.Async()
	resp := kmsg.NewPtrShareAcknowledgeResponse()
	err := b.checkShare(req.GroupID, req.MemberID)
	if err == nil {
		err = b.Shares.Acknowledging(*req.GroupID, *req.MemberID, req.ShareSessionEpoch)
	}
	if err != nil {
		text := err.Text()
		resp.ErrorCode, resp.ErrorMessage = int16(err.Code), &text
		r.Reply(resp)
		return
	}
	resp.AcquisitionLockTimeoutMillis = int32(b.Shares.Lock(*req.GroupID).Milliseconds())
	var mu sync.Mutex // guards leaders
	var leaders []int32
	var waiting atomic.Int32
	waiting.Store(1) // one extra count for this function
	stored := func() {
		if waiting.Add(-1) != 0 {
			return
		}
		if req.ShareSessionEpoch == share.CloseSession {
			b.Shares.CloseSession(*req.GroupID, *req.MemberID)
		}
		for _, e := range endpoints(b, r.Client.Listener, leaders) {
			resp.NodeEndpoints = append(resp.NodeEndpoints, kmsg.ShareAcknowledgeResponseNodeEndpoint{NodeID: e.NodeID, Host: e.Host, Port: e.Port, Rack: e.Rack})
		}
		r.Reply(resp)
	}
	resp.Topics = make([]kmsg.ShareAcknowledgeResponseTopic, len(req.Topics))
	for i := range req.Topics {
		t := &req.Topics[i]
		out := make([]kmsg.ShareAcknowledgeResponseTopicPartition, len(t.Partitions))
		resp.Topics[i].TopicID, resp.Topics[i].Partitions = t.TopicID, out
		for j := range t.Partitions {
			a := shareAcks{id: share.PartitionID{Topic: t.TopicID, Partition: t.Partitions[j].Partition}}
			for _, batch := range t.Partitions[j].AcknowledgementBatches {
				a.batches = append(a.batches, share.AckBatch{First: batch.FirstOffset, Last: batch.LastOffset, Types: batch.AcknowledgeTypes})
			}
			p := &out[j]
			p.Partition = a.id.Partition
			waiting.Add(1)
			b.acknowledge(r, *req.GroupID, *req.MemberID, &a, req.IsRenewAck, func(err *protocol.Error) {
				defer stored()
				if err == nil {
					return
				}
				text := err.Text()
				p.ErrorCode, p.ErrorMessage = int16(err.Code), &text
				mu.Lock()
				defer mu.Unlock()
				var hint protocol.LeaderIDAndEpoch
				hint, leaders = shareLeaderHint(b, r, a.id, err, leaders)
				p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = hint.LeaderID, hint.LeaderEpoch
			})
		}
	}
	stored()
}
