package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/login"
	"kserver/protocol"
)

var errAuthenticated = protocol.Errorf(protocol.IllegalSASLState, "SaslAuthenticate request received after successful authentication")

// SaslAuthenticate (key 36), versions 0-2.
//
// Carries the messages of the mechanism selected by SaslHandshake, until the client is authenticated.
// A listener without SASL rejects it with ILLEGAL_SASL_STATE.
// v1 session lifetime (KIP-368) · v2 flexible.
func handle36SaslAuthenticate(b *Broker, r *Request) {
	var req kmsg.SASLAuthenticateRequest
	if !r.Decode(&req) {
		return
	}
	resp := kmsg.NewPtrSASLAuthenticateResponse()
	if r.Client.Login == nil {
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(errAuthenticated)
		r.Reply(resp)
		return
	}
	r.Client.Login.IsNode = r.Client.IsNode
	challenge, lifetime, refusal := r.Client.Login.Next(req.SASLAuthBytes)
	if refusal == nil {
		r.Client.loggedIn()
	}
	b.auditLogin(r, refusal)
	if refusal == login.Undecided {
		r.Close(r.Client.Login.Err())
		return
	}
	resp.ErrorCode, resp.ErrorMessage = codeAndMessage(refusal)
	resp.SASLAuthBytes, resp.SessionLifetimeMillis = challenge, lifetime.Milliseconds()
	r.Reply(resp)
}

// BareToken is the API entry for the raw SASL messages that follow SaslHandshake version 0. Neither
// these messages nor their responses have a header.
var BareToken = &API{
	Key: protocol.KeySaslAuthenticate, From: Everybody, Mode: OnWorker, Estimate: small,
	Handle: func(b *Broker, r *Request) {
		challenge, _, refusal := r.Client.Login.Next(r.Body)
		if refusal != nil {
			b.auditLogin(r, refusal)
			r.Close(r.Client.Login.Err())
			return
		}
		r.Client.loggedIn()
		b.auditLogin(r, nil)
		buf := getBuffer()
		*buf = append(*buf, challenge...)
		r.sendBuffer(buf)
	},
}

// loggedIn sets the client's principal and groups once authentication is complete.
func (c *Client) loggedIn() {
	if c.Login.Done() {
		c.Principal, c.Groups = c.Login.Principal(), c.Login.Groups()
	}
}
