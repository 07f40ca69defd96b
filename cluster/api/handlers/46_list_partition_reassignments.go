package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
)

// ListPartitionReassignments (key 46), version 0 (KIP-455).
//
// Lists the reassignments in progress, for all partitions (null) or for the requested ones.
func handle46ListPartitionReassignments(b *Broker, r *Request) {
	var req kmsg.ListPartitionReassignmentsRequest
	if !r.Decode(&req) {
		return
	}
	image := b.Image()
	resp := kmsg.NewPtrListPartitionReassignmentsResponse()
	if req.Topics == nil {
		for t := range image.Topics() {
			addReassignments(resp, t, func(yield func(int32) bool) {
				for i := range t.Partitions {
					if !yield(int32(i)) {
						return
					}
				}
			})
		}
	}
	for i := range req.Topics {
		if t, ok := image.Topic(req.Topics[i].Topic); ok {
			addReassignments(resp, t, func(yield func(int32) bool) {
				for _, index := range req.Topics[i].Partitions {
					if index >= 0 && int(index) < len(t.Partitions) && !yield(index) {
						return
					}
				}
			})
		}
	}
	r.Reply(resp)
}

// addReassignments adds the given partitions of a topic that are being reassigned.
func addReassignments(resp *kmsg.ListPartitionReassignmentsResponse, t *metadata.Topic, indexes func(func(int32) bool)) {
	out := kmsg.NewListPartitionReassignmentsResponseTopic()
	out.Topic = t.Name
	for index := range indexes {
		if p := t.Partitions[index]; p.Reassigning() {
			out.Partitions = append(out.Partitions, kmsg.ListPartitionReassignmentsResponseTopicPartition{
				Partition: index, Replicas: p.Replicas, AddingReplicas: p.Adding, RemovingReplicas: p.Removing,
			})
		}
	}
	if len(out.Partitions) > 0 {
		resp.Topics = append(resp.Topics, out)
	}
}
