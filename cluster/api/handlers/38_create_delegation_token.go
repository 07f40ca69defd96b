package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/controller"
	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/security/sasl"
)

// CreateDelegationToken (key 38), versions 0-3.
//
// Creates a token for the client or for another owner; the latter requires the CreateTokens
// permission on that user. Anonymous and token-authenticated clients get
// DELEGATION_TOKEN_REQUEST_NOT_ALLOWED. If delegation.token.secret.key is not set, the result is
// DELEGATION_TOKEN_AUTH_DISABLED. If the client has groups, the token ends with them, and its own token has them too.
// v2 flexible · v3 owner and requester (KIP-373).
func handle38CreateDelegationToken(b *Broker, r *Request) {
	var req kmsg.CreateDelegationTokenRequest
	if !r.Decode(&req) {
		return
	}
	requester, owner := r.Client.Principal, tokenOwner(r, &req)
	respond := func(t metadata.DelegationToken, err *protocol.Error) {
		resp := noToken(r, owner, codeOf(err))
		if err == nil {
			resp.IssueTimestamp, resp.ExpiryTimestamp, resp.MaxTimestamp = t.Issued, t.Expires, t.Max
			resp.TokenID, resp.HMAC = t.ID, sasl.TokenHMAC(b.Configs.Tokens.Secret, t.ID)
		}
		r.Reply(resp)
	}
	if !r.Client.mayHaveTokens() {
		respond(metadata.DelegationToken{}, &protocol.Error{Code: protocol.DelegationTokenRequestNotAllowed})
		return
	}
	wanted := controller.NewToken{
		Owner: owner.String(), Requester: requester.String(), MaxLifetime: tokenMillis(req.MaxLifetimeMillis),
		NotAfter: r.Client.Groups.Expires(),
	}
	if _, user := splitPrincipal(owner.String()); user == requester.Name { // a token logs in as a user, whatever its owner's type
		wanted.Groups = r.Client.Groups.Names()
	}
	for _, renewer := range req.Renewers {
		if renewer.PrincipalType != protocol.UserType {
			respond(metadata.DelegationToken{}, &protocol.Error{Code: protocol.InvalidPrincipalType})
			return
		}
		wanted.Renewers = append(wanted.Renewers, protocol.Principal{Type: renewer.PrincipalType, Name: renewer.PrincipalName}.String())
	}
	b.Controller.CreateToken(alterTimeout, wanted, respondWithToken(b, r, respond))
}

// tokenOwner returns the owner that the request names, or else the client's principal.
func tokenOwner(r *Request, req *kmsg.CreateDelegationTokenRequest) protocol.Principal {
	if req.OwnerPrincipalName == nil || *req.OwnerPrincipalName == "" {
		return r.Client.Principal
	}
	owner := protocol.Principal{Type: protocol.UserType, Name: *req.OwnerPrincipalName}
	if req.OwnerPrincipalType != nil {
		owner.Type = *req.OwnerPrincipalType
	}
	return owner
}

// noToken returns an error response, which has the owner and the requester but no token.
func noToken(r *Request, owner protocol.Principal, code protocol.ErrorCode) *kmsg.CreateDelegationTokenResponse {
	resp := kmsg.NewPtrCreateDelegationTokenResponse()
	resp.ErrorCode, resp.PrincipalType, resp.PrincipalName = int16(code), owner.Type, owner.Name
	resp.TokenRequesterPrincipalType, resp.TokenRequesterPrincipalName = r.Client.Principal.Type, r.Client.Principal.Name
	resp.IssueTimestamp, resp.ExpiryTimestamp, resp.MaxTimestamp = -1, -1, -1
	return resp
}

// respondWithToken is like respondOnWorker, for an operation that changes a token.
func respondWithToken(
	b *Broker, r *Request, respond func(metadata.DelegationToken, *protocol.Error),
) func(metadata.DelegationToken, *protocol.Error) {
	r.Async()
	return func(t metadata.DelegationToken, err *protocol.Error) {
		b.Workers(responseBytes, func() { respond(t, err) })
	}
}
