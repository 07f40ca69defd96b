package handlers

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/controller"
)

// CreateTopics (key 19), versions 0-7.
//
// Topics are created independently of each other. The response is sent when the valid ones are ready
// for produce requests. validate_only runs all checks and changes nothing.
// v4 counts of -1 select the broker's defaults (KIP-464; also accepted in v2 and v3, as in Kafka) ·
// v5 flexible; the response has the counts and the effective configs (KIP-525) · v6 topics above
// controller_mutation_rate are rejected; older versions are only throttled (KIP-599) · v7 topic id.
func handle19CreateTopics(b *Broker, r *Request) {
	var req kmsg.CreateTopicsRequest
	if !r.Decode(&req) {
		return
	}
	topics := make([]controller.CreatableTopic, len(req.Topics))
	for i := range req.Topics {
		topics[i] = creatableTopic(&req.Topics[i])
	}
	permit := r.mutations(6)
	b.Controller.CreateTopics(timeout(req.TimeoutMillis), topics, req.ValidateOnly, permit.ask, respondOnWorker(b, r, func(results []controller.TopicResult) {
		resp := kmsg.NewPtrCreateTopicsResponse()
		r.throttleByPermit(permit)
		for _, result := range results {
			resp.Topics = append(resp.Topics, createdTopic(b, r.Version, result))
		}
		r.Reply(resp)
	}))
}

// creatableTopic copies a topic from the request, because the result outlives the request.
func creatableTopic(rt *kmsg.CreateTopicsRequestTopic) controller.CreatableTopic {
	t := controller.CreatableTopic{
		Name: strings.Clone(rt.Topic), NumPartitions: rt.NumPartitions, ReplicationFactor: rt.ReplicationFactor,
	}
	for _, a := range rt.ReplicaAssignment {
		t.Assignments = append(t.Assignments, controller.Assignment{Partition: a.Partition, Brokers: a.Replicas})
	}
	for _, c := range rt.Configs {
		t.Configs = append(t.Configs, controller.TopicSetting{Name: strings.Clone(c.Name), Value: cloneOf(c.Value)})
	}
	return t
}

// createdTopic builds the response entry of one topic.
func createdTopic(b *Broker, version int16, result controller.TopicResult) kmsg.CreateTopicsResponseTopic {
	out := kmsg.NewCreateTopicsResponseTopic()
	out.Topic = result.Name
	out.ErrorCode, out.ErrorMessage = codeAndMessage(result.Err)
	out.Configs = []kmsg.CreateTopicsResponseTopicConfig{} // null would mean "not authorized"
	t := result.Topic
	if t == nil || version < 5 {
		return out
	}
	out.TopicID, out.NumPartitions = t.ID, int32(len(t.Partitions))
	out.ReplicationFactor = int16(len(t.Partitions[0].Replicas))
	for _, e := range topicEntries(b, t) {
		out.Configs = append(out.Configs, kmsg.CreateTopicsResponseTopicConfig{
			Name: e.Name, Value: e.Value, ReadOnly: e.ReadOnly, Source: int8(e.Source), IsSensitive: e.Sensitive,
		})
	}
	return out
}
