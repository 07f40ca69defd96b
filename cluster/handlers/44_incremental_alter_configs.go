package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

// IncrementalAlterConfigs (key 44), versions 0-1 (KIP-339).
//
// Changes single settings of topics, this broker (its id), the default of all
// brokers (""), groups and client metrics subscriptions: sets them, takes them
// back, adds to a list or takes from it. Resources are independent of each other,
// the settings of one are changed together or not at all. The answer comes when
// the change is durable, in force and described. With validate_only nothing is
// changed. Log levels (KIP-412) have the answers of a broker without loggers. A
// setting of the broker that cannot change while it runs is refused; Kafka takes
// and keeps keys of brokers it does not know, which are refused here too, and so
// are defaults that no topic can have, as log.flush.interval.ms=-1. An
// unknown operation is INVALID_REQUEST for every resource.
// v1 flexible.
func handle44IncrementalAlterConfigs(b *Broker, r *Request) {
	var req kmsg.IncrementalAlterConfigsRequest
	if !r.Decode(&req) {
		return
	}
	resources := incrementallyAltered(&req)
	alterConfigs(b, r, resources, req.ValidateOnly, func() { r.Reply(incrementalAnswer(resources)) })
}

func incrementallyAltered(req *kmsg.IncrementalAlterConfigsRequest) []alteredResource {
	resources := make([]alteredResource, len(req.Resources))
	for i := range req.Resources {
		resources[i] = changedResource(&req.Resources[i])
	}
	return resources
}

func changedResource(rr *kmsg.IncrementalAlterConfigsRequestResource) alteredResource {
	out := alteredResource{kind: int8(rr.ResourceType), name: rr.ResourceName}
	for _, c := range rr.Configs {
		out.entries = append(out.entries, alteredEntry{name: c.Name, op: int8(c.Op), value: c.Value})
	}
	return out
}

func incrementalAnswer(resources []alteredResource) kmsg.Response {
	resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
	for i := range resources {
		resp.Resources = append(resp.Resources, changedResult(&resources[i]))
	}
	return resp
}

func changedResult(r *alteredResource) kmsg.IncrementalAlterConfigsResponseResource {
	out := kmsg.NewIncrementalAlterConfigsResponseResource()
	out.ResourceType, out.ResourceName = kmsg.ConfigResourceType(r.kind), r.name
	out.ErrorCode, out.ErrorMessage = codeAndMessage(r.err)
	return out
}
