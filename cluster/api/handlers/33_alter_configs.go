package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

// AlterConfigs (key 33), versions 0-2.
//
// Replaces the configs of topics, this broker (its id), the cluster-wide broker default (""), groups
// and client metrics subscriptions. Keys that the request omits revert to their defaults. Resources
// are independent of each other, and each is changed atomically. The response is sent when the change
// is durable, in effect and visible to DescribeConfigs. validate_only changes nothing. Since Kafka
// 2.3, clients use IncrementalAlterConfigs instead (KIP-339).
// v2 flexible.
func handle33AlterConfigs(b *Broker, r *Request) {
	var req kmsg.AlterConfigsRequest
	if !r.Decode(&req) {
		return
	}
	resources := replacedResources(&req)
	alterConfigs(b, r, resources, req.ValidateOnly, func() { r.Reply(alterConfigsResponse(resources)) })
}

func replacedResources(req *kmsg.AlterConfigsRequest) []alteredResource {
	resources := make([]alteredResource, len(req.Resources))
	for i := range req.Resources {
		resources[i] = replacedResource(&req.Resources[i])
	}
	return resources
}

func alterConfigsResponse(resources []alteredResource) kmsg.Response {
	resp := kmsg.NewPtrAlterConfigsResponse()
	for i := range resources {
		resp.Resources = append(resp.Resources, replacedResult(&resources[i]))
	}
	return resp
}

func replacedResource(rr *kmsg.AlterConfigsRequestResource) alteredResource {
	out := alteredResource{kind: int8(rr.ResourceType), name: rr.ResourceName, replace: true}
	for _, c := range rr.Configs {
		out.entries = append(out.entries, alteredEntry{name: c.Name, value: c.Value})
	}
	return out
}

func replacedResult(r *alteredResource) kmsg.AlterConfigsResponseResource {
	out := kmsg.NewAlterConfigsResponseResource()
	out.ResourceType, out.ResourceName = kmsg.ConfigResourceType(r.kind), r.name
	out.ErrorCode, out.ErrorMessage = codeAndMessage(r.err)
	return out
}
