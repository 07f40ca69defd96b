package handlers

import (
	"encoding/json"

	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/security/acl"
)

// DescribeIdentity (key 111), version 0. Kafka has no such request.
//
// Returns the client's operations.Identity. It needs no permission, because it names only the ACLs that apply to the client itself, and
// does not tell whether the resource exists.
func handle111DescribeIdentity(b *Broker, r *Request) {
	var req protocol.DescribeIdentityRequest
	if !r.Decode(&req) {
		return
	}
	var what operations.DescribeIdentity
	if err := decodeArguments(req.Arguments, &what); err != nil {
		resp := &protocol.DescribeIdentityResponse{}
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
		r.Reply(resp)
		return
	}
	who := operations.Identity{
		Principal: r.Client.Principal.String(), Groups: append([]string{}, r.Client.Groups.Names()...), Address: r.requester().Host.String(),
		Permissions: r.explainPermissions(acl.Resource(what.Resource), what.Name),
	}
	if r.Client.Login != nil {
		who.Mechanism = r.Client.Login.Mechanism()
	}
	result, err := json.Marshal(who)
	if err != nil {
		panic(err)
	}
	r.Reply(&protocol.DescribeIdentityResponse{Result: result})
}
