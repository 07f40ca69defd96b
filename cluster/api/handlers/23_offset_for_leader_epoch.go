package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/replica"
	"kserver/protocol"
)

// OffsetForLeaderEpoch (key 23), versions 0-4 (KIP-101, KIP-279, KIP-320).
//
// Returns, for each partition, the largest known leader epoch that is not above the requested one,
// and its end offset (the log end offset for the latest epoch). An epoch above all known ones gets
// -1, -1. Only the leader serves it. The handler runs on a worker, because the log may have to be
// loaded first.
// v1 the epoch in the response · v2 current_leader_epoch · v3 replica_id · v4 flexible.
func handle23OffsetForLeaderEpoch(b *Broker, r *Request) {
	var req kmsg.OffsetForLeaderEpochRequest
	if !r.Decode(&req) {
		return
	}
	resp := kmsg.NewPtrOffsetForLeaderEpochResponse()
	for i := range req.Topics {
		rt := &req.Topics[i]
		out := kmsg.NewOffsetForLeaderEpochResponseTopic()
		out.Topic = rt.Topic
		for _, rp := range rt.Partitions {
			part := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			part.Partition, part.LeaderEpoch, part.EndOffset = rp.Partition, -1, -1
			var p *replica.Partition
			var end protocol.EpochEndOffset
			var err *protocol.Error
			if p, err = b.Replicas.Partition(rt.Topic, rp.Partition); err == nil {
				end, err = p.EpochEndOffset(rp.LeaderEpoch, rp.CurrentLeaderEpoch)
			}
			if err != nil {
				part.ErrorCode = int16(err.Code)
			} else {
				part.LeaderEpoch, part.EndOffset = end.Epoch, end.EndOffset
			}
			out.Partitions = append(out.Partitions, part)
		}
		resp.Topics = append(resp.Topics, out)
	}
	r.Reply(resp)
}
