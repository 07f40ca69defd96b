package handlers

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/protocol"
)

// ListOffsets (key 2), versions 0-11.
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
// A search in tiered storage leaves the worker while data is downloaded. It gets REQUEST_TIMED_OUT after
// timeout_ms or, without one, remote.list.offsets.request.timeout.ms (KIP-1075). Unlike in Kafka, -3
// includes the remote records.
//
// Version 0 asks for a list of the segments' base offsets. The log counts as one segment, and a search by time is refused.
//
// v4 leader epochs (KIP-320) · v5 OFFSET_NOT_AVAILABLE (KIP-207) · v6 flexible · v10 timeout_ms.
func handle02ListOffsets(b *Broker, r *Request) {
	var req kmsg.ListOffsetsRequest
	if !r.Decode(&req) {
		return
	}
	resp := kmsg.NewPtrListOffsetsResponse()
	seen := make(map[engine.TopicPartition]int)
	for i := range req.Topics {
		for _, p := range req.Topics[i].Partitions {
			seen[engine.TopicPartition{Topic: req.Topics[i].Topic, Partition: p.Partition}]++
		}
	}
	wait := &delayedListOffsets{b: b, r: r, resp: resp}
	resp.Topics = make([]kmsg.ListOffsetsResponseTopic, len(req.Topics))
	for i := range req.Topics {
		rt, out := &req.Topics[i], &resp.Topics[i]
		out.Topic, out.Partitions = rt.Topic, make([]kmsg.ListOffsetsResponseTopicPartition, len(rt.Partitions))
		for j := range rt.Partitions {
			rp, part := &rt.Partitions[j], &out.Partitions[j]
			part.Partition = rp.Partition
			var found replica.OffsetAndTimestamp
			p, err := offsetsPartition(b, &req, rt.Topic, rp)
			if seen[engine.TopicPartition{Topic: rt.Topic, Partition: rp.Partition}] > 1 {
				err = errDuplicatePartition
			}
			if err == nil {
				q := offsetQuery(&req, rp)
				if found, err = p.FindOffset(&q, nil); err == replica.ErrRemotePending {
					wait.add(p, q, part)
					continue
				}
			}
			setListedOffset(part, found, err, r.Version)
			if r.Version == 0 && err == nil {
				offsets := slices.Compact([]int64{found.Offset, min(found.Offset, p.Log().LogStartOffset())})
				part.OldStyleOffsets = offsets[:min(len(offsets), max(0, int(rp.MaxNumOffsets)))]
			}
		}
	}
	if len(wait.lookups) == 0 {
		r.Reply(resp)
		return
	}
	timeout := time.Duration(req.TimeoutMillis) * time.Millisecond
	if r.Version < 10 || timeout <= 0 {
		timeout = b.Live.Current().Remote.ListOffsetsTimeout
	}
	r.Post(func() { wait.park(timeout) })
}

// setListedOffset stores the result of one partition in the response.
func setListedOffset(part *kmsg.ListOffsetsResponseTopicPartition, found replica.OffsetAndTimestamp, err *protocol.Error, version int16) {
	if err != nil {
		part.ErrorCode, part.Offset, part.Timestamp, part.LeaderEpoch = int16(listOffsetsCode(err.Code, version)), -1, -1, -1
		return
	}
	part.ErrorCode, part.Offset, part.Timestamp, part.LeaderEpoch = 0, found.Offset, found.Timestamp, found.LeaderEpoch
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
	protocol.LatestTimestamp: 0, protocol.EarliestTimestamp: 0, protocol.MaxTimestamp: 7,
	protocol.EarliestLocalTimestamp: 8, protocol.LatestTieredTimestamp: 9, protocol.EarliestPendingUploadTimestamp: 11,
}

// Replica ids of clients that are not brokers.
const (
	consumerReplicaID  = -1
	debuggingReplicaID = -2
)

// offsetsPartition checks the timestamp of a partition in a request, and finds the partition.
func offsetsPartition(
	b *Broker, req *kmsg.ListOffsetsRequest, topic string, rp *kmsg.ListOffsetsRequestTopicPartition,
) (*replica.Partition, *protocol.Error) {
	first, known := minVersionOf[rp.Timestamp]
	if rp.Timestamp >= 0 {
		first, known = 1, true
	}
	if !known || req.Version < first {
		return nil, replica.ErrUnsupportedTimestamp
	}
	return b.Replicas.Partition(topic, rp.Partition)
}

func offsetQuery(req *kmsg.ListOffsetsRequest, rp *kmsg.ListOffsetsRequestTopicPartition) replica.OffsetQuery {
	q := replica.OffsetQuery{
		Timestamp: rp.Timestamp, CurrentLeaderEpoch: rp.CurrentLeaderEpoch, Isolation: replica.ReadLogEnd,
		AnyReplica: req.ReplicaID == debuggingReplicaID,
	}
	if req.ReplicaID == consumerReplicaID {
		q.Isolation = replica.ConsumerIsolation(req.IsolationLevel)
	}
	return q
}
