package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/controller"
	"kserver/security/acl"
)

// DeleteAcls (key 31), versions 0-3.
//
// Deletes the ACLs that match the filters and returns them. Without an authorizer, each filter gets
// SECURITY_DISABLED.
// v1 patterns (KIP-290) · v2 flexible · v3 resource type user.
func handle31DeleteACLs(b *Broker, r *Request) {
	var req kmsg.DeleteACLsRequest
	if !r.Decode(&req) {
		return
	}
	filters := make([]acl.Filter, len(req.Filters))
	for i := range req.Filters {
		f := &req.Filters[i]
		filters[i] = acl.Filter{
			Resource: acl.Resource(f.ResourceType), Name: cloneOf(f.ResourceName), Pattern: acl.Pattern(f.ResourcePatternType),
			Principal: cloneOf(f.Principal), Host: cloneOf(f.Host),
			Operation: acl.Operation(f.Operation), Permission: acl.Permission(f.PermissionType),
		}
	}
	respond := func(results []controller.DeletedACLs) {
		resp := kmsg.NewPtrDeleteACLsResponse()
		for _, result := range results {
			out := kmsg.NewDeleteACLsResponseResult()
			out.ErrorCode, out.ErrorMessage = codeAndMessage(result.Err)
			for _, rule := range result.Rules {
				m := kmsg.NewDeleteACLsResponseResultMatchingACL()
				m.ResourceType, m.ResourceName = kmsg.ACLResourceType(rule.Resource), rule.Name
				m.ResourcePatternType, m.Principal, m.Host = kmsg.ACLResourcePatternType(rule.Pattern), rule.Principal, rule.Host
				m.Operation, m.PermissionType = kmsg.ACLOperation(rule.Operation), kmsg.ACLPermissionType(rule.Permission)
				out.MatchingACLs = append(out.MatchingACLs, m)
			}
			resp.Results = append(resp.Results, out)
		}
		r.Reply(resp)
	}
	if b.Configs.Authorizer == nil {
		results := make([]controller.DeletedACLs, len(filters))
		for i := range results {
			results[i].Err = errNoAuthorizer
		}
		respond(results)
		return
	}
	b.Controller.DeleteACLs(alterTimeout, filters, respondOnWorker(b, r, respond))
}
