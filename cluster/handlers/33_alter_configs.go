package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

// AlterConfigs (key 33), versions 0-2.
//
// Gives topics, this broker (its id), the default of all brokers (""), groups and
// client metrics subscriptions new settings; what a resource's list does not name
// goes back to its default. Resources are independent of each other, the settings
// of one are changed together or not at all. The answer comes when the change is
// durable, in force and described. With validate_only nothing is changed. Clients
// use IncrementalAlterConfigs instead since Kafka 2.3 (KIP-339).
// v2 flexible.
func handle33AlterConfigs(b *Broker, r *Request) {
	var req kmsg.AlterConfigsRequest
	if !r.Decode(&req) {
		return
	}
	resources := replaced(&req)
	alterConfigs(b, r, resources, req.ValidateOnly, func() { r.Reply(replacedAnswer(resources)) })
}

func replaced(req *kmsg.AlterConfigsRequest) []alteredResource {
	resources := make([]alteredResource, len(req.Resources))
	for i := range req.Resources {
		resources[i] = replacedResource(&req.Resources[i])
	}
	return resources
}

func replacedAnswer(resources []alteredResource) kmsg.Response {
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
