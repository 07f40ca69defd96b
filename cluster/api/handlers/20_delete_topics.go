package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/controller"
	"kserver/protocol"
)

// DeleteTopics (key 20), versions 0-6.
//
// Topics are deleted independently of each other. The response is sent when they are gone from the
// metadata; their files are removed later (file.delete.delay.ms). Results are in request order. Kafka
// shuffles them, to hide which unauthorized topics exist.
// v3 TOPIC_DELETION_DISABLED instead of INVALID_REQUEST · v4 flexible · v5 error message; topics
// above controller_mutation_rate are rejected, while older versions are only throttled (KIP-599) · v6
// topics by name or id (KIP-516).
func handle20DeleteTopics(b *Broker, r *Request) {
	var req kmsg.DeleteTopicsRequest
	if !r.Decode(&req) {
		return
	}
	var refs []controller.TopicRef
	for _, t := range deletedTopics(&req) {
		refs = append(refs, controller.TopicRef{Name: cloneOf(t.Topic), ID: t.TopicID})
	}
	permit := r.mutations(5)
	b.Controller.DeleteTopics(timeout(req.TimeoutMillis), refs, permit.ask, respondOnWorker(b, r, func(results []controller.DeleteResult) {
		resp := kmsg.NewPtrDeleteTopicsResponse()
		r.throttleByPermit(permit)
		for _, result := range results {
			if result.Err != nil && result.Err.Code == protocol.TopicDeletionDisabled && r.Version < 3 {
				result.Err = &protocol.Error{Code: protocol.InvalidRequest}
			}
			out := kmsg.NewDeleteTopicsResponseTopic()
			out.Topic, out.TopicID = result.Name, result.ID
			out.ErrorCode, out.ErrorMessage = codeAndMessage(result.Err)
			resp.Topics = append(resp.Topics, out)
		}
		r.Reply(resp)
	}))
}

// deletedTopics returns the entries of a request in the form of version 6.
func deletedTopics(req *kmsg.DeleteTopicsRequest) []kmsg.DeleteTopicsRequestTopic {
	topics := req.Topics
	for i := range req.TopicNames {
		topics = append(topics, kmsg.DeleteTopicsRequestTopic{Topic: &req.TopicNames[i]})
	}
	return topics
}
