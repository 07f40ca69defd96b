package controller

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// assignDirs handles AssignReplicasToDirs (key 73, KIP-858). A broker with several log directories reports which
// directory holds a replica, so that a disk failure affects only the replicas on that disk.
func (c *Controller) assignDirs(req *kmsg.AssignReplicasToDirsRequest, done func(*kmsg.AssignReplicasToDirsResponse)) {
	resp := kmsg.NewPtrAssignReplicasToDirsResponse()
	var refused *protocol.Error
	c.start(&operation{
		plan: func(plan *elect.Plan) (records []metadata.Record) {
			if _, refused = registered(plan.Image, req.BrokerID, req.BrokerEpoch); refused != nil {
				return nil
			}
			resp.Directories = nil
			for _, dir := range req.Directories {
				answer := kmsg.NewAssignReplicasToDirsResponseDirectory()
				answer.ID = dir.ID
				for _, t := range dir.Topics {
					topic := kmsg.NewAssignReplicasToDirsResponseDirectoryTopic()
					topic.TopicID = t.TopicID
					for _, p := range t.Partitions {
						one := kmsg.NewAssignReplicasToDirsResponseDirectoryTopicPartition()
						one.Partition = p.Partition
						change, err := assignDir(plan, req.BrokerID, t.TopicID, p.Partition, dir.ID)
						if change != nil && len(records) == metadata.MaxRecordsPerBatch {
							change, err = nil, errTooLarge
						}
						if one.ErrorCode = code(err); change != nil {
							records = append(records, change)
						}
						topic.Partitions = append(topic.Partitions, one)
					}
					answer.Topics = append(answer.Topics, topic)
				}
				resp.Directories = append(resp.Directories, answer)
			}
			return records
		},
		done: func(err error) {
			if err == nil && refused != nil {
				err = refused
			}
			resp.ErrorCode = int16(protocol.CodeOf(err))
			done(resp)
		},
	})
}

// assignDir returns the record that assigns a replica to a directory, or nil if it is already there.
func assignDir(plan *elect.Plan, broker int32, topic [16]byte, index int32,
	dir [16]byte) (metadata.Record, *protocol.Error) {
	t, ok := plan.Image.TopicByID(topic)
	if !ok {
		return nil, &protocol.Error{Code: protocol.UnknownTopicID}
	}
	if index < 0 || int(index) >= len(t.Partitions) {
		return nil, &protocol.Error{Code: protocol.UnknownTopicOrPartition}
	}
	return plan.AssignDir(t, index, broker, dir)
}

// code returns the error code of err for a response, or 0 if err is nil.
func code(err *protocol.Error) int16 {
	if err == nil {
		return 0
	}
	return int16(err.Code)
}
