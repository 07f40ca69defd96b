package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/engine"
)

// AlterReplicaLogDirs (key 34), versions 1-2 (KIP-113).
//
// Asks to move replicas to other log directories, which kserver does not support. Naming a replica's
// current directory succeeds. Another directory of this broker gets INVALID_REPLICA_ASSIGNMENT, like
// a cordoned directory in Kafka, and an unknown one gets LOG_DIR_NOT_FOUND. Unlike Kafka, kserver
// does not remember the directory for a partition that does not exist yet.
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
				if err := b.Replicas.CheckMove(engine.TopicPartition{Topic: rt.Topic, Partition: p}, req.Dirs[i].Dir); err != nil {
					result.ErrorCode = int16(err.Code)
				}
				resp.Topics[n].Partitions = append(resp.Topics[n].Partitions, result)
			}
		}
	}
	r.Reply(resp)
}
