package handlers

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
	"kserver/security/acl"
)

var errNoAuthorizer = protocol.Errorf(protocol.SecurityDisabled, "No Authorizer is configured.")

// CreateAcls (key 30), versions 0-3.
//
// Creates ACLs independently of each other, and responds when they are in effect. Creating an
// existing ACL succeeds. Without an authorizer, each ACL gets SECURITY_DISABLED.
// v1 patterns (KIP-290) · v2 flexible · v3 resource type user.
func handle30CreateACLs(b *Broker, r *Request) {
	var req kmsg.CreateACLsRequest
	if !r.Decode(&req) {
		return
	}
	acls := make([]acl.Binding, len(req.Creations))
	for i := range req.Creations {
		c, rule := &req.Creations[i], &acls[i]
		*rule = acl.Binding{
			Resource: acl.Resource(c.ResourceType), Name: strings.Clone(c.ResourceName), Pattern: acl.Pattern(c.ResourcePatternType),
			Principal: strings.Clone(c.Principal), Host: strings.Clone(c.Host),
			Operation: acl.Operation(c.Operation), Permission: acl.Permission(c.PermissionType),
		}
	}
	respond := func(results []*protocol.Error) {
		resp := kmsg.NewPtrCreateACLsResponse()
		for i := range acls {
			result := kmsg.NewCreateACLsResponseResult()
			if result.ErrorMessage = new(string); results[i] != nil { // on success Kafka's message is empty, not null
				result.ErrorCode, result.ErrorMessage = codeAndMessage(results[i])
			}
			resp.Results = append(resp.Results, result)
		}
		r.Reply(resp)
	}
	if b.Configs.Authorizer == nil {
		results := make([]*protocol.Error, len(acls))
		for i := range results {
			results[i] = errNoAuthorizer
		}
		respond(results)
		return
	}
	b.Controller.CreateACLs(alterTimeout, acls, respondOnWorker(b, r, respond))
}
