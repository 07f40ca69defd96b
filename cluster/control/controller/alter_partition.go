package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// alterPartition handles AlterPartition (key 56, KIP-497), with which leaders change the ISR. The
// response has the new state of each partition.
func (c *Controller) alterPartition(req *kmsg.AlterPartitionRequest, done func(*kmsg.AlterPartitionResponse)) {
	resp := kmsg.NewPtrAlterPartitionResponse()
	var refused *protocol.Error
	c.start(&operation{
		plan: func(plan *elect.Plan) (records []metadata.Record) {
			if _, refused = registered(plan.Image, req.BrokerID, req.BrokerEpoch); refused != nil {
				return nil
			}
			resp.Topics = nil
			for i := range req.Topics {
				rt := &req.Topics[i]
				topic := kmsg.NewAlterPartitionResponseTopic()
				topic.TopidID = rt.TopicID
				for j := range rt.Partitions {
					answer, change := planISR(plan, req.BrokerID, rt.TopicID, &rt.Partitions[j], len(records) < metadata.MaxRecordsPerBatch)
					topic.Partitions = append(topic.Partitions, answer)
					if change != nil {
						records = append(records, change)
					}
				}
				resp.Topics = append(resp.Topics, topic)
			}
			return records
		},
		done: func(err error) {
			if err == nil && refused != nil {
				err = refused
			}
			if resp.ErrorCode = int16(protocol.CodeOf(err)); err != nil {
				resp.Topics = nil
			}
			done(resp)
		},
	})
}

// planISR validates a leader's request for one partition. It returns the partition's response and the
// record to write, if any. fits is false when the batch is full.
func planISR(plan *elect.Plan, broker int32, topic [16]byte,
	req *kmsg.AlterPartitionRequestTopicPartition, fits bool) (kmsg.AlterPartitionResponseTopicPartition, metadata.Record) {
	out := kmsg.NewAlterPartitionResponseTopicPartition()
	out.Partition = req.Partition
	refuse := func(code protocol.ErrorCode) (kmsg.AlterPartitionResponseTopicPartition, metadata.Record) {
		out.ErrorCode = int16(code)
		return out, nil
	}
	t, ok := plan.Image.TopicByID(topic)
	if !ok {
		return refuse(protocol.UnknownTopicID)
	}
	if req.Partition < 0 || int(req.Partition) >= len(t.Partitions) {
		return refuse(protocol.UnknownTopicOrPartition)
	}
	p := t.Partitions[req.Partition]
	members := req.NewEpochISR
	for _, id := range req.NewISR { // version 2 has no broker epochs
		members = append(members, kmsg.AlterPartitionRequestTopicPartitionNewEpochISR{BrokerID: id, BrokerEpoch: -1})
	}
	isr, epochs := make([]int32, 0, len(members)), make([]int64, 0, len(members))
	for _, m := range members {
		isr, epochs = append(isr, m.BrokerID), append(epochs, m.BrokerEpoch)
	}
	switch {
	case !fits:
		return refuse(protocol.RequestTimedOut)
	case req.LeaderEpoch > p.LeaderEpoch || req.PartitionEpoch > p.PartitionEpoch:
		return refuse(protocol.NotController) // the broker has newer metadata than this controller
	case req.LeaderEpoch < p.LeaderEpoch:
		return refuse(protocol.FencedLeaderEpoch)
	case broker != p.Leader:
		return refuse(protocol.InvalidRequest)
	case req.PartitionEpoch < p.PartitionEpoch:
		return refuse(protocol.InvalidUpdateVersion)
	case !slices.Contains(isr, p.Leader) || len(isr) == 0:
		return refuse(protocol.InvalidRequest)
	case req.LeaderRecoveryState != 0 && (req.LeaderRecoveryState != p.RecoveryState || len(isr) > 1):
		return refuse(protocol.InvalidRequest) // a leader may only end its recovery, and until then it is the only ISR member (KIP-704)
	}
	change, next, err := plan.AlterISR(t, req.Partition, isr, epochs, req.LeaderRecoveryState)
	if err != nil {
		return refuse(err.Code)
	}
	out.LeaderID, out.LeaderEpoch, out.ISR, out.PartitionEpoch = next.Leader, next.LeaderEpoch, next.ISR, next.PartitionEpoch
	out.LeaderRecoveryState = next.RecoveryState
	return out, change
}
