package handlers

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
	"kserver/security/acl"
)

// DescribeAcls (key 29), versions 0-3.
//
// Returns the ACLs that match a filter, grouped by resource. Without an authorizer it returns
// SECURITY_DISABLED, as in Kafka. Tools that copy ACLs, such as MirrorMaker, need exactly this error
// to continue without them.
// v1 patterns (KIP-290) · v2 flexible · v3 resource type user.
func handle29DescribeACLs(b *Broker, r *Request) {
	var req kmsg.DescribeACLsRequest
	if !r.Decode(&req) {
		return
	}
	resp := kmsg.NewPtrDescribeACLsResponse()
	if b.Configs.Authorizer == nil {
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(protocol.Errorf(protocol.SecurityDisabled, "No Authorizer is configured on the broker"))
		r.Reply(resp)
		return
	}
	filter := acl.Filter{
		Resource: acl.Resource(req.ResourceType), Name: req.ResourceName, Pattern: acl.Pattern(req.ResourcePatternType),
		Principal: req.Principal, Host: req.Host, Operation: acl.Operation(req.Operation), Permission: acl.Permission(req.PermissionType),
	}
	resp.ErrorMessage = new(string)
	var rules []acl.Binding
	for _, rule := range b.Image().ACLs().All() {
		if filter.Matches(rule) {
			rules = append(rules, *rule)
		}
	}
	slices.SortFunc(rules, acl.Binding.Compare)
	for _, rule := range rules {
		n := len(resp.Resources) - 1
		if n < 0 || resp.Resources[n].ResourceName != rule.Name || resp.Resources[n].ResourceType != kmsg.ACLResourceType(rule.Resource) ||
			resp.Resources[n].ResourcePatternType != kmsg.ACLResourcePatternType(rule.Pattern) {
			resource := kmsg.NewDescribeACLsResponseResource()
			resource.ResourceType, resource.ResourceName = kmsg.ACLResourceType(rule.Resource), rule.Name
			resource.ResourcePatternType = kmsg.ACLResourcePatternType(rule.Pattern)
			resp.Resources = append(resp.Resources, resource)
			n++
		}
		one := kmsg.NewDescribeACLsResponseResourceACL()
		one.Principal, one.Host = rule.Principal, rule.Host
		one.Operation, one.PermissionType = kmsg.ACLOperation(rule.Operation), kmsg.ACLPermissionType(rule.Permission)
		resp.Resources[n].ACLs = append(resp.Resources[n].ACLs, one)
	}
	r.Reply(resp)
}
