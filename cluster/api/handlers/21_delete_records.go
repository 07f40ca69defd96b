package handlers

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/replica"
	"kserver/protocol"
)

// DeleteRecords (key 21), versions 0-2.
//
// Advances the log start offset of partitions. Offset -1 means the high watermark, and an offset
// above it gets OFFSET_OUT_OF_RANGE. The response, with each partition's low watermark, is sent when
// the new offset is durable on the leader and all live followers have it, or after timeout_ms with
// REQUEST_TIMED_OUT. The next retention check deletes the files. Compact-only and protected topics get
// POLICY_VIOLATION, and internal topics INVALID_TOPIC_EXCEPTION.
// v2 flexible.
func handle21DeleteRecords(b *Broker, r *Request) {
	var req kmsg.DeleteRecordsRequest
	if !r.Decode(&req) {
		return
	}
	resp := kmsg.NewPtrDeleteRecordsResponse()
	waiting := int32(1) // one per partition, plus one for this function
	for i := range req.Topics {
		out := kmsg.NewDeleteRecordsResponseTopic()
		out.Topic = req.Topics[i].Topic
		for _, rp := range req.Topics[i].Partitions {
			result := kmsg.NewDeleteRecordsResponseTopicPartition()
			result.Partition = rp.Partition
			out.Partitions = append(out.Partitions, result)
			waiting++
		}
		resp.Topics = append(resp.Topics, out)
	}
	decided := func() {
		if atomic.AddInt32(&waiting, -1) == 0 {
			r.Reply(resp)
		}
	}
	var deletions []replica.Deletion
	for i := range req.Topics {
		for j := range req.Topics[i].Partitions {
			result := &resp.Topics[i].Partitions[j]
			setResult := func(low int64, err *protocol.Error) {
				result.LowWatermark = low
				if err != nil {
					result.ErrorCode = int16(err.Code)
				}
				decided()
			}
			if p, err := b.Replicas.Partition(req.Topics[i].Topic, result.Partition); err != nil {
				setResult(-1, err)
			} else {
				deletions = append(deletions, replica.Deletion{Partition: p, Offset: req.Topics[i].Partitions[j].Offset, Done: setResult})
			}
		}
	}
	b.Replicas.DeleteRecords(deletions, time.Duration(max(0, req.TimeoutMillis))*time.Millisecond)
	decided()
}
