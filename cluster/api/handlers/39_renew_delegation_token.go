package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

// RenewDelegationToken (key 39), versions 0-2.
//
// Extends a token's expiry time, up to its maximum lifetime. The token's owner and renewers may send it.
func handle39RenewDelegationToken(b *Broker, r *Request) {
	var req kmsg.RenewDelegationTokenRequest
	if !r.Decode(&req) {
		return
	}
	changeTokenExpiry(b, r, b.Controller.RenewToken, req.HMAC, req.RenewTimeMillis, func(code int16, expires int64) {
		resp := kmsg.NewPtrRenewDelegationTokenResponse()
		resp.ErrorCode, resp.ExpiryTimestamp = code, expires
		r.Reply(resp)
	})
}
