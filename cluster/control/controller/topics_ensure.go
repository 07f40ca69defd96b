package controller

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
)

// TopicOf converts a topic of a CreateTopics request.
func TopicOf(rt *kmsg.CreateTopicsRequestTopic) CreatableTopic {
	t := CreatableTopic{Name: rt.Topic, NumPartitions: rt.NumPartitions, ReplicationFactor: rt.ReplicationFactor}
	for _, a := range rt.ReplicaAssignment {
		t.Assignments = append(t.Assignments, Assignment{Partition: a.Partition, Brokers: a.Replicas})
	}
	for _, c := range rt.Configs {
		t.Configs = append(t.Configs, TopicSetting{Name: c.Name, Value: c.Value})
	}
	return t
}

// ensureTopics handles the CreateTopics request that a broker sends to auto-create topics, for itself
// or for a client. No quota applies.
func (c *Controller) ensureTopics(req *kmsg.CreateTopicsRequest, done func(*kmsg.CreateTopicsResponse)) {
	topics := make([]CreatableTopic, len(req.Topics))
	for i := range req.Topics {
		topics[i] = TopicOf(&req.Topics[i])
	}
	var results []TopicResult
	c.start(&operation{
		atomic: true,
		plan: func(plan *elect.Plan) (records []metadata.Record) {
			results, records = c.planTopics(plan.Image, topics, nil)
			return records
		},
		done: func(err error) {
			if err != nil {
				results = failTopics(topics, err)
			}
			resp := kmsg.NewPtrCreateTopicsResponse()
			for _, r := range results {
				t := kmsg.NewCreateTopicsResponseTopic()
				if t.Topic = r.Name; r.Err != nil {
					t.ErrorCode, t.ErrorMessage = int16(r.Err.Code), &r.Err.Message
				}
				resp.Topics = append(resp.Topics, t)
			}
			done(resp)
		},
	})
}
