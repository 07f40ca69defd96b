package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol"
)

// alterPartition handles AlterPartition (key 56, KIP-497), with which leaders change the ISR. The
// response has the new state of each partition.
func (c *Controller) alterPartition(req *kmsg.AlterPartitionRequest, done func(*kmsg.AlterPartitionResponse)) {
	resp := kmsg.NewPtrAlterPartitionResponse()
	var refused *protocol.Error
	c.start(&operation{
		plan: func(image *metadata.MetadataImage) (records []metadata.Record) {
			if _, refused = registered(image, req.BrokerID, req.BrokerEpoch); refused != nil {
				return nil
			}
			resp.Topics = nil
			for i := range req.Topics {
				rt := &req.Topics[i]
				topic := kmsg.NewAlterPartitionResponseTopic()
				topic.TopidID = rt.TopicID
				for j := range rt.Partitions {
					answer, change := c.planISR(image, req.BrokerID, rt.TopicID, &rt.Partitions[j], len(records) < metadata.MaxRecordsPerBatch)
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
func (c *Controller) planISR(image *metadata.MetadataImage, broker int32, topic [16]byte, req *kmsg.AlterPartitionRequestTopicPartition, fits bool) (kmsg.AlterPartitionResponseTopicPartition, metadata.Record) {
	out := kmsg.NewAlterPartitionResponseTopicPartition()
	out.Partition = req.Partition
	refuse := func(code protocol.ErrorCode) (kmsg.AlterPartitionResponseTopicPartition, metadata.Record) {
		out.ErrorCode = int16(code)
		return out, nil
	}
	t, ok := image.TopicByID(topic)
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
	isr := make([]int32, 0, len(members))
	for _, m := range members {
		isr = append(isr, m.BrokerID)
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
	pc := c.change(image, t, req.Partition)
	for i, m := range members {
		at := slices.Index(p.Replicas, m.BrokerID)
		if at < 0 || slices.Contains(isr[:i], m.BrokerID) {
			return refuse(protocol.InvalidRequest)
		}
		b, _ := image.Broker(m.BrokerID)
		// A replica that caught up before its broker restarted may have lost its disk since (KIP-903).
		if !eligible(image, p, at) || m.BrokerEpoch >= 0 && m.BrokerEpoch != b.Epoch {
			return refuse(protocol.IneligibleReplica)
		}
		if !slices.Contains(p.ISR, m.BrokerID) && (pc.drawbacks(m.BrokerID)&onStalledDisk != 0 || pc.refusesSlow(m.BrokerID, isr)) {
			return refuse(protocol.IneligibleReplica)
		}
	}
	pc.ISR, pc.RecoveryState = isr, req.LeaderRecoveryState
	change := pc.record()
	out.LeaderID, out.LeaderEpoch, out.ISR, out.PartitionEpoch = pc.Leader, p.LeaderEpoch, pc.ISR, p.PartitionEpoch
	if out.LeaderRecoveryState = pc.RecoveryState; change != nil {
		out.PartitionEpoch++
	}
	if pc.startsEpoch() {
		out.LeaderEpoch++
	}
	return out, change
}
