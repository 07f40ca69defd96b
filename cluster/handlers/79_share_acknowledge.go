package handlers

import (
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/share"
	"kserver/protocol"
)

// ShareAcknowledge (key 79), versions 1-2.
//
// Tells what became of records that a member of a share group got by ShareFetch: 0 not
// in the log, 1 accepted, 2 for others, 3 rejected, 4 still at work. The answer comes when
// that is stored. All acknowledgements of a partition count, or none of them. Session epoch
// -1 ends the session and makes all other records of the member free.
// v2 renewal of locks (KIP-1222).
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
	var mu sync.Mutex // of resp.NodeEndpoints
	var leaders []int32
	var waiting atomic.Int32
	waiting.Store(1) // this function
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
				if p.ErrorCode, p.ErrorMessage = int16(err.Code), &text; err.Code != protocol.NotLeaderOrFollower {
					return
				}
				topic, _ := b.Replicas.TopicByID(a.id.Topic)
				mu.Lock()
				defer mu.Unlock()
				var hint *protocol.LeaderIDAndEpoch
				if hint, leaders = leaderHint(topic, p.Partition, leaders); hint == nil {
					hint = &noLeader
				}
				p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = hint.LeaderID, hint.LeaderEpoch
			})
		}
	}
	stored()
}
