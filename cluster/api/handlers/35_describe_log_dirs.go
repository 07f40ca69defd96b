package handlers

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/engine"
	"kserver/protocol"
)

// DescribeLogDirs (key 35), versions 0-5 (KIP-113).
//
// Returns the log directories with the sizes of their replicas: all replicas (null), or the requested
// ones that exist. An offline directory has KAFKA_STORAGE_ERROR and no replicas. A directory that
// rejects writes to keep log.dir.reserve.bytes free reports no usable bytes; Kafka has no such
// reserve. A replica that is moving is also listed in its target directory, as a future replica.
// Sizes are those of the local segments; see protocol.TagRemoteSize for tiered partitions.
// A stalled directory has protocol.TagDirStalled.
// v2 flexible · v3 top-level error · v4 file system sizes (KIP-827) · v5 cordoned directories
// (KIP-1066).
func handle35DescribeLogDirs(b *Broker, r *Request) {
	var req kmsg.DescribeLogDirsRequest
	if !r.Decode(&req) {
		return
	}
	resp := kmsg.NewPtrDescribeLogDirsResponse()
	_, wantsRemote := protocol.Tag(&req.UnknownTags, protocol.TagRemoteSize)
	for _, d := range b.Replicas.LogDirs(describedReplicas(&req)) {
		out := kmsg.NewDescribeLogDirsResponseDir()
		out.Dir, out.TotalBytes, out.UsableBytes, out.IsCordoned = d.Path, d.Total, d.Free, d.Cordoned
		if d.Err != nil {
			out.ErrorCode = int16(d.Err.Code)
		}
		if d.Stalled {
			out.UnknownTags.Set(protocol.TagDirStalled, nil)
		}
		for _, replica := range d.Replicas {
			if n := len(out.Topics); n == 0 || out.Topics[n-1].Topic != replica.Topic {
				out.Topics = append(out.Topics, kmsg.DescribeLogDirsResponseDirTopic{Topic: replica.Topic})
			}
			t := &out.Topics[len(out.Topics)-1]
			p := kmsg.DescribeLogDirsResponseDirTopicPartition{
				Partition: replica.Partition, Size: replica.Size, IsFuture: replica.Future, OffsetLag: replica.OffsetLag,
			}
			if wantsRemote && b.RemoteSize != nil {
				if size, ok := b.RemoteSize(replica.TopicPartition); ok {
					p.UnknownTags.Set(protocol.TagRemoteSize, binary.BigEndian.AppendUint64(nil, uint64(size)))
				}
			}
			t.Partitions = append(t.Partitions, p)
		}
		resp.Dirs = append(resp.Dirs, out)
	}
	r.Reply(resp)
}

// describedReplicas selects the replicas a request asks for.
func describedReplicas(req *kmsg.DescribeLogDirsRequest) func(engine.TopicPartition) bool {
	if req.Topics == nil {
		return func(engine.TopicPartition) bool { return true }
	}
	wanted := map[engine.TopicPartition]bool{}
	for i := range req.Topics {
		for _, p := range req.Topics[i].Partitions {
			wanted[engine.TopicPartition{Topic: req.Topics[i].Topic, Partition: p}] = true
		}
	}
	return func(tp engine.TopicPartition) bool { return wanted[tp] }
}
