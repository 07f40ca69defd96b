package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

// IncrementalAlterConfigs (key 44), versions 0-1 (KIP-339).
//
// Sets, deletes, appends to or subtracts from individual configs of topics, this broker (its id), the
// cluster-wide broker default (""), groups and client metrics subscriptions. Resources are
// independent of each other, and each is changed atomically. The response is sent when the change is
// durable, in effect and visible to DescribeConfigs. validate_only changes nothing.
//
// Log levels (KIP-412) are changed by the node itself: see loggers.go. Broker configs that are not
// dynamic are rejected. So are unknown broker keys, which Kafka stores, and defaults that are invalid
// for a topic, such as log.flush.interval.ms=-1. A resource with an unknown operation gets
// INVALID_REQUEST.
// v1 flexible.
func handle44IncrementalAlterConfigs(b *Broker, r *Request) {
	var req kmsg.IncrementalAlterConfigsRequest
	if !r.Decode(&req) {
		return
	}
	resources := incrementallyAltered(&req)
	alterConfigs(b, r, resources, req.ValidateOnly, func() { r.Reply(incrementalAlterResponse(resources)) })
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

func incrementalAlterResponse(resources []alteredResource) kmsg.Response {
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
