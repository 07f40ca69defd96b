package handlers

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/controller"
)

// CreatePartitions (key 37), versions 0-3.
//
// Adds partitions to topics, independently for each topic. The response is sent when the new
// partitions are ready for produce requests. validate_only runs all checks and changes nothing. An
// empty, non-null assignment is an error.
// v2 flexible · v3 topics above controller_mutation_rate are rejected; older versions are only
// throttled (KIP-599).
func handle37CreatePartitions(b *Broker, r *Request) {
	var req kmsg.CreatePartitionsRequest
	if !r.Decode(&req) {
		return
	}
	topics := make([]controller.NewPartitions, len(req.Topics))
	for i := range req.Topics {
		rt := &req.Topics[i]
		topics[i] = controller.NewPartitions{Name: strings.Clone(rt.Topic), Count: rt.Count}
		if rt.Assignment == nil {
			continue
		}
		topics[i].Assignments = make([][]int32, len(rt.Assignment))
		for j := range rt.Assignment {
			topics[i].Assignments[j] = rt.Assignment[j].Replicas
		}
	}
	permit := r.mutations(3)
	b.Controller.CreatePartitions(timeout(req.TimeoutMillis), topics, req.ValidateOnly, permit.ask, respondOnWorker(b, r, func(results []controller.PartitionsResult) {
		resp := kmsg.NewPtrCreatePartitionsResponse()
		r.throttleByPermit(permit)
		for _, result := range results {
			out := kmsg.NewCreatePartitionsResponseTopic()
			out.Topic = result.Name
			out.ErrorCode, out.ErrorMessage = codeAndMessage(result.Err)
			resp.Topics = append(resp.Topics, out)
		}
		r.Reply(resp)
	}))
}
