package handlers

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/quorum"
	"kserver/protocol"
)

// DescribeQuorum (key 55), versions 0-2 (KIP-595).
//
// Returns the leader's view of the metadata quorum: its voters and observers. The request must name
// only partition 0 of __cluster_metadata. A single node without a controller listener reports its
// endpoint for the client's listener.
// v1 fetch times (KIP-836) · v2 error messages, endpoints and directory ids (KIP-853); a voter known
// only from the configuration has no directory id.
func handle55DescribeQuorum(b *Broker, r *Request) {
	var req kmsg.DescribeQuorumRequest
	if !r.Decode(&req) {
		return
	}
	resp := kmsg.NewPtrDescribeQuorumResponse()
	resp.ErrorMessage = new(string)
	valid := len(req.Topics) == 1 && req.Topics[0].Topic == protocol.ClusterMetadataTopic &&
		len(req.Topics[0].Partitions) == 1 && req.Topics[0].Partitions[0].Partition == 0
	for i := range req.Topics {
		out := kmsg.NewDescribeQuorumResponseTopic()
		out.Topic = req.Topics[i].Topic
		for _, p := range req.Topics[i].Partitions {
			if valid {
				out.Partitions = append(out.Partitions, quorumPartition(b))
				continue
			}
			result := kmsg.NewDescribeQuorumResponseTopicPartition()
			message := protocol.UnknownTopicOrPartition.Message()
			result.Partition, result.ErrorCode, result.ErrorMessage = p.Partition, int16(protocol.UnknownTopicOrPartition), &message
			out.Partitions = append(out.Partitions, result)
		}
		resp.Topics = append(resp.Topics, out)
	}
	if valid {
		resp.Nodes = quorumNodes(b, r.Client.Listener)
	}
	r.Reply(resp)
}

// quorumPartition returns the state of the metadata log.
func quorumPartition(b *Broker) kmsg.DescribeQuorumResponseTopicPartition {
	q := b.Quorum()
	out := kmsg.NewDescribeQuorumResponseTopicPartition()
	out.ErrorMessage = new(string)
	out.LeaderID, out.LeaderEpoch, out.HighWatermark = q.Leader, q.Epoch, q.Committed
	out.CurrentVoters, out.Observers = replicaStates(q.Voters), replicaStates(q.Followers)
	return out
}

func replicaStates(members []quorum.MemberStatus) (out []kmsg.DescribeQuorumResponseTopicPartitionReplicaState) {
	for _, m := range members {
		one := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
		one.ReplicaID, one.ReplicaDirectoryID, one.LogEndOffset = m.ID, m.Directory, m.LogEnd
		if !m.Heard.IsZero() {
			one.LastFetchTimestamp = m.Heard.UnixMilli()
		}
		if !m.CaughtUp.IsZero() {
			one.LastCaughtUpTimestamp = m.CaughtUp.UnixMilli()
		}
		out = append(out, one)
	}
	return out
}

// quorumNodes returns the endpoints of the controllers.
func quorumNodes(b *Broker, listener string) (out []kmsg.DescribeQuorumResponseNode) {
	q := b.Quorum()
	for _, m := range slices.Concat(q.Voters, q.Followers) {
		l := kmsg.DescribeQuorumResponseNodeListener{Name: b.controllerListener(), Host: m.Host, Port: uint16(m.Port)}
		if e, ok := b.Endpoints[listener]; m.Host == "" && m.ID == b.Configs.NodeID && ok {
			l.Name, l.Host, l.Port = listener, e.Host, uint16(e.Port)
		}
		if l.Host != "" {
			node := kmsg.NewDescribeQuorumResponseNode()
			node.NodeID, node.Listeners = m.ID, []kmsg.DescribeQuorumResponseNodeListener{l}
			out = append(out, node)
		}
	}
	return out
}
