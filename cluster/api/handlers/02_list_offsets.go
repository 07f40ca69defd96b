package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/replica"
	"kserver/protocol"
)

// ListOffsets (key 2), versions 1-11.
//
// A timestamp >= 0 finds the first record at or after that time. Negative values are special: -1
// latest, -2 earliest, -3 the record with the largest timestamp (v7), -4 earliest local (v8), -5
// latest tiered (v9), -6 earliest pending upload (v11). If there is no match below the reader's
// limit, the result is offset -1 without an error. The handler runs on a worker, because a lookup by
// timestamp reads the log.
//
// A new leader gives consumers no latest offset until its high watermark has caught up. For any other
// replica id the limit is the log end offset, and replica id -2 may query a follower.
//
// v4 leader epochs (KIP-320) · v5 OFFSET_NOT_AVAILABLE (KIP-207) · v6 flexible · v10 timeout_ms,
// which only a remote lookup would need.
func handle02ListOffsets(b *Broker, r *Request) {
	var req kmsg.ListOffsetsRequest
	if !r.Decode(&req) {
		return
	}
	resp := kmsg.NewPtrListOffsetsResponse()
	seen := make(map[replica.SessionKey]int)
	for i := range req.Topics {
		for _, p := range req.Topics[i].Partitions {
			seen[replica.SessionKey{Topic: req.Topics[i].Topic, Partition: p.Partition}]++
		}
	}
	for i := range req.Topics {
		rt := &req.Topics[i]
		out := kmsg.NewListOffsetsResponseTopic()
		out.Topic = rt.Topic
		for j := range rt.Partitions {
			rp := &rt.Partitions[j]
			part := kmsg.NewListOffsetsResponseTopicPartition()
			part.Partition, part.Offset, part.Timestamp, part.LeaderEpoch = rp.Partition, -1, -1, -1
			var found replica.OffsetAndTimestamp
			var err *protocol.Error
			if seen[replica.SessionKey{Topic: rt.Topic, Partition: rp.Partition}] > 1 {
				err = errDuplicatePartition
			} else {
				found, err = listOffset(b, &req, rt.Topic, rp)
			}
			if err != nil {
				part.ErrorCode = int16(listOffsetsCode(err.Code, r.Version))
			} else {
				part.Offset, part.Timestamp, part.LeaderEpoch = found.Offset, found.Timestamp, found.LeaderEpoch
			}
			out.Partitions = append(out.Partitions, part)
		}
		resp.Topics = append(resp.Topics, out)
	}
	r.Reply(resp)
}

// listOffsetsCode maps a partition's error code to one that the given version supports (KIP-207).
func listOffsetsCode(c protocol.ErrorCode, version int16) protocol.ErrorCode {
	if c == protocol.OffsetNotAvailable && version < 5 {
		return protocol.LeaderNotAvailable
	}
	return c
}

var errDuplicatePartition = protocol.Errorf(protocol.InvalidRequest, "The request lists the partition twice.")

// minVersionOf maps each special timestamp to the first version that supports it.
var minVersionOf = map[int64]int16{
	replica.LatestTimestamp: 1, replica.EarliestTimestamp: 1, replica.MaxTimestamp: 7,
	replica.EarliestLocalTimestamp: 8, replica.LatestTieredTimestamp: 9, replica.EarliestPendingUploadTimestamp: 11,
}

// Replica ids of clients that are not brokers.
const (
	consumerReplicaID  = -1
	debuggingReplicaID = -2
)

func listOffset(
	b *Broker, req *kmsg.ListOffsetsRequest, topic string, rp *kmsg.ListOffsetsRequestTopicPartition,
) (replica.OffsetAndTimestamp, *protocol.Error) {
	if rp.Timestamp < 0 {
		if first, ok := minVersionOf[rp.Timestamp]; !ok || req.Version < first {
			return replica.OffsetAndTimestamp{}, replica.ErrUnsupportedTimestamp
		}
	}
	p, err := b.Replicas.Partition(topic, rp.Partition)
	if err != nil {
		return replica.OffsetAndTimestamp{}, err
	}
	switch req.ReplicaID {
	case consumerReplicaID:
		return p.ListOffset(rp.Timestamp, rp.CurrentLeaderEpoch, replica.ConsumerIsolation(req.IsolationLevel))
	case debuggingReplicaID:
		return p.ListOwnOffset(rp.Timestamp, rp.CurrentLeaderEpoch)
	}
	return p.ListOffset(rp.Timestamp, rp.CurrentLeaderEpoch, replica.ReadLogEnd)
}
