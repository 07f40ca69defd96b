package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

// ExpireDelegationToken (key 40), versions 0-2.
//
// Makes a token expire after the given period, or at once if the period is negative. The token's
// owner and renewers may send it.
func handle40ExpireDelegationToken(b *Broker, r *Request) {
	var req kmsg.ExpireDelegationTokenRequest
	if !r.Decode(&req) {
		return
	}
	changeTokenExpiry(b, r, b.Controller.ExpireToken, req.HMAC, req.ExpiryPeriodMillis, func(code int16, expires int64) {
		resp := kmsg.NewPtrExpireDelegationTokenResponse()
		resp.ErrorCode, resp.ExpiryTimestamp = code, expires
		r.Reply(resp)
	})
}
