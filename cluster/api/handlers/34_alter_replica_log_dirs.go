package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/engine"
)

// AlterReplicaLogDirs (key 34), versions 0-2 (KIP-113).
//
// Starts moves of replicas between the log directories of this broker; DescribeLogDirs shows their progress.
// Naming a replica's current directory cancels its move. For a replica that does not exist yet, the
// directory is remembered. Unlike Kafka, kserver refuses a move with KAFKA_STORAGE_ERROR if the replica is
// damaged or does not fit, and lets a move be cancelled while its source is cordoned.
// v2 flexible.
func handle34AlterReplicaLogDirs(b *Broker, r *Request) {
	var req kmsg.AlterReplicaLogDirsRequest
	if !r.Decode(&req) {
		return
	}
	resp := kmsg.NewPtrAlterReplicaLogDirsResponse()
	at := map[string]int{} // a topic may appear under several directories
	for i := range req.Dirs {
		for _, rt := range req.Dirs[i].Topics {
			n, seen := at[rt.Topic]
			if !seen {
				n = len(resp.Topics)
				at[rt.Topic] = n
				resp.Topics = append(resp.Topics, kmsg.AlterReplicaLogDirsResponseTopic{Topic: rt.Topic})
			}
			for _, p := range rt.Partitions {
				result := kmsg.NewAlterReplicaLogDirsResponseTopicPartition()
				result.Partition = p
				if err := b.Replicas.MoveToDir(engine.TopicPartition{Topic: rt.Topic, Partition: p}, req.Dirs[i].Dir); err != nil {
					result.ErrorCode = int16(err.Code)
				}
				resp.Topics[n].Partitions = append(resp.Topics[n].Partitions, result)
			}
		}
	}
	r.Reply(resp)
}
