package handlers

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/security/sasl"
)

// DescribeDelegationToken (key 41), versions 0-3.
//
// Returns the unexpired tokens: all of them, or those whose owner, requester or renewer is named in
// the request. A client sees the tokens that it owns, requested or may renew, and those that ACLs let
// it describe. The response includes each token's HMAC, which is its password.
// v2 flexible · v3 requester (KIP-373).
func handle41DescribeDelegationToken(b *Broker, r *Request) {
	var req kmsg.DescribeDelegationTokenRequest
	if !r.Decode(&req) {
		return
	}
	resp := kmsg.NewPtrDescribeDelegationTokenResponse()
	secret := b.Configs.Tokens.Secret
	switch {
	case !r.Client.mayHaveTokens():
		resp.ErrorCode = int16(protocol.DelegationTokenRequestNotAllowed)
	case secret == "":
		resp.ErrorCode = int16(protocol.DelegationTokenAuthDisabled)
	default:
		now := time.Now().UnixMilli()
		owners := count(req.Owners, func(o *kmsg.DescribeDelegationTokenRequestOwner) string {
			return protocol.Principal{Type: o.PrincipalType, Name: o.PrincipalName}.String()
		})
		for t := range r.visibleTokens(b.Image()) {
			if t.Expires >= now && (req.Owners == nil || slices.ContainsFunc(tokenViewers(t), func(principal string) bool { return owners[principal] > 0 })) {
				resp.TokenDetails = append(resp.TokenDetails, describeToken(t, secret))
			}
		}
	}
	r.Reply(resp)
}

// tokenViewers returns the principals that may see a token without an ACL: its owner, requester and
// renewers.
func tokenViewers(t *metadata.DelegationToken) []string {
	return append([]string{t.Owner, t.Requester}, t.Renewers...)
}

func describeToken(t *metadata.DelegationToken, secret string) kmsg.DescribeDelegationTokenResponseTokenDetail {
	d := kmsg.NewDescribeDelegationTokenResponseTokenDetail()
	d.PrincipalType, d.PrincipalName = splitPrincipal(t.Owner)
	d.TokenRequesterPrincipalType, d.TokenRequesterPrincipalName = splitPrincipal(t.Requester)
	d.IssueTimestamp, d.ExpiryTimestamp, d.MaxTimestamp = t.Issued, t.Expires, t.Max
	d.TokenID, d.HMAC = t.ID, sasl.TokenHMAC(secret, t.ID)
	for _, principal := range t.Renewers {
		renewer := kmsg.NewDescribeDelegationTokenResponseTokenDetailRenewer()
		renewer.PrincipalType, renewer.PrincipalName = splitPrincipal(principal)
		d.Renewers = append(d.Renewers, renewer)
	}
	return d
}
