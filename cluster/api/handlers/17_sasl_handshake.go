package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// SaslHandshake (key 17), versions 0-1.
//
// The client selects a SASL mechanism to authenticate, or to re-authenticate before its session
// expires (KIP-368). A listener without SASL returns ILLEGAL_SASL_STATE and no mechanisms, as in
// Kafka, which shows a misconfigured client what is wrong.
// v0 raw SASL messages follow · v1 they follow in SaslAuthenticate requests.
func handle17SaslHandshake(_ *Broker, r *Request) {
	var req kmsg.SASLHandshakeRequest
	if !r.Decode(&req) {
		return
	}
	resp := kmsg.NewPtrSASLHandshakeResponse()
	resp.ErrorCode = int16(protocol.IllegalSASLState)
	if session := r.Client.Login; session != nil {
		code := session.Begin(req.Mechanism, r.Version == 0)
		if resp.ErrorCode = int16(code); code != protocol.IllegalSASLState {
			resp.SupportedMechanisms = session.Mechanisms()
		}
	}
	r.Reply(resp)
}
