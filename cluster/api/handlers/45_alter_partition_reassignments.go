package handlers

import (
	"encoding/binary"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/controller"
	"kserver/protocol"
)

// AlterPartitionReassignments (key 45), versions 0-1 (KIP-455).
//
// Reassigns the replicas of partitions to other brokers; null replicas cancel a reassignment.
// Requesting the current assignment succeeds and changes nothing. Brokers that are not registered are
// rejected, as in Kafka. The balancer leaves the partitions alone afterwards, unless the request has
// protocol.TagUnpinned. protocol.TagMoveRate limits the rate of the moves.
// v1 allow_replication_factor_change (KIP-860).
func handle45AlterPartitionReassignments(b *Broker, r *Request) {
	var req kmsg.AlterPartitionAssignmentsRequest
	if !r.Decode(&req) {
		return
	}
	topics := make([]controller.Reassignment, len(req.Topics))
	_, unpinned := protocol.Tag(&req.UnknownTags, protocol.TagUnpinned)
	for i := range req.Topics {
		topics[i].Unpinned, topics[i].Rate = unpinned, moveRate(&req)
		topics[i].Topic, topics[i].KeepFactor = strings.Clone(req.Topics[i].Topic), !req.AllowReplicationFactorChange
		for _, p := range req.Topics[i].Partitions {
			topics[i].Partitions = append(topics[i].Partitions, controller.PartitionReassignment{Index: p.Partition, Replicas: p.Replicas})
		}
	}
	b.Controller.AlterReassignments(timeout(req.TimeoutMillis), topics, respondOnWorker(b, r, func(outcomes controller.Outcomes) {
		resp := kmsg.NewPtrAlterPartitionAssignmentsResponse()
		resp.AllowReplicationFactorChange = req.AllowReplicationFactorChange
		if outcomes.Err != nil {
			resp.ErrorCode, resp.ErrorMessage = codeAndMessage(outcomes.Err)
			outcomes.Topics = failReassignments(topics, outcomes.Err)
		}
		for _, o := range outcomes.Topics {
			out := kmsg.NewAlterPartitionAssignmentsResponseTopic()
			out.Topic = o.Topic
			for _, p := range o.Partitions {
				result := kmsg.NewAlterPartitionAssignmentsResponseTopicPartition()
				result.Partition = p.Index
				result.ErrorCode, result.ErrorMessage = codeAndMessage(p.Err)
				out.Partitions = append(out.Partitions, result)
			}
			resp.Topics = append(resp.Topics, out)
		}
		r.Reply(resp)
	}))
}

// moveRate returns the rate of a request, 0 if it has none, or -1 if it is malformed.
func moveRate(req *kmsg.AlterPartitionAssignmentsRequest) int64 {
	switch tag, found := protocol.Tag(&req.UnknownTags, protocol.TagMoveRate); {
	case !found:
		return 0
	case len(tag) == 8:
		return int64(binary.BigEndian.Uint64(tag))
	}
	return -1
}

// failReassignments sets the same error for every partition of a request.
func failReassignments(topics []controller.Reassignment, err *protocol.Error) []controller.PartitionsOutcome {
	var out []controller.PartitionsOutcome
	for i := range topics {
		o := controller.PartitionsOutcome{Topic: topics[i].Topic}
		for _, p := range topics[i].Partitions {
			o.Partitions = append(o.Partitions, controller.PartitionOutcome{Index: p.Index, Err: err})
		}
		out = append(out, o)
	}
	return out
}
