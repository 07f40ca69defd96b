package handlers

import (
	"strings"
	"time"

	"kserver/cluster/metadata"
	"kserver/protocol"
)

// Delegation tokens (KIP-48). A client that authenticated by other means creates a token. Another
// client can then use the token with SCRAM to authenticate as its owner.

// mayHaveTokens reports whether the client may send token requests: it must be authenticated, and not
// by a token.
func (c *Client) mayHaveTokens() bool {
	return !c.Principal.TokenAuthenticated && c.Principal != protocol.Anonymous
}

// splitPrincipal splits the output of protocol.Principal.String into type and name.
func splitPrincipal(text string) (kind, name string) {
	kind, name, _ = strings.Cut(text, ":")
	return kind, name
}

// tokenMillis converts a period in a token request, clamped between -1 ms and 100 years. Zero and
// negative values keep their special meaning.
func tokenMillis(ms int64) time.Duration {
	const most = int64(100 * 365 * 24 * time.Hour / time.Millisecond)
	return time.Duration(max(-1, min(ms, most))) * time.Millisecond
}

// expiryChange is a controller method that changes a token's expiry time: RenewToken or ExpireToken.
type expiryChange func(timeout time.Duration, hmac []byte, principal string, period time.Duration, done func(metadata.DelegationToken, *protocol.Error))

// changeTokenExpiry changes a token's expiry time through the controller, and replies with the new time, or
// with an error and -1.
func changeTokenExpiry(b *Broker, r *Request, change expiryChange, hmac []byte, ms int64, reply func(code int16, expires int64)) {
	respond := func(t metadata.DelegationToken, err *protocol.Error) {
		if err != nil {
			reply(int16(err.Code), -1)
			return
		}
		reply(0, t.Expires)
	}
	if !r.Client.mayHaveTokens() {
		respond(metadata.DelegationToken{}, &protocol.Error{Code: protocol.DelegationTokenRequestNotAllowed})
		return
	}
	change(alterTimeout, hmac, r.Client.Principal.String(), tokenMillis(ms), respondWithToken(b, r, respond))
}
