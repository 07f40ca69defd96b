package peer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
	"kserver/security/sasl"
)

// ErrLogin means that the other node rejected this node's SASL authentication.
var ErrLogin = errors.New("peer: authentication failed")

// ErrNoCredentials means that this node could not get the token or ticket with which it logs in.
var ErrNoCredentials = errors.New("peer: cannot get credentials")

// maxLifetimeMillis caps the session lifetime at one year.
const maxLifetimeMillis = 365 * 24 * 60 * 60 * 1000

// login authenticates with SASL and returns the session lifetime; 0 means unlimited.
func login(ctx context.Context, client sasl.Client, address string, known versions, ask roundTripper) (lifetime time.Duration, err error) {
	handshake := kmsg.NewPtrSASLHandshakeRequest()
	handshake.Version, handshake.Mechanism = 1, client.Name()
	answer, err := ask(handshake)
	if err != nil {
		return 0, err
	}
	chosen := answer.(*kmsg.SASLHandshakeResponse)
	if code := protocol.ErrorCode(chosen.ErrorCode); code != protocol.None {
		cause := ErrMechanism
		if code == protocol.IllegalSASLState { // a listener without SASL
			cause = ErrSecurityProtocol
		}
		return 0, fmt.Errorf("%w: %w: the handshake for mechanism %s failed with %s; the node supports %q",
			ErrLogin, cause, client.Name(), code, chosen.SupportedMechanisms)
	}
	session, message, err := client.Authenticate(ctx, address)
	if err != nil { // not wrapped: a provider that refuses connections must not look like a node that is down
		return 0, fmt.Errorf("%w for %s: %s", ErrNoCredentials, client.Name(), err.Error())
	}
	for done := false; err == nil; {
		req := kmsg.NewPtrSASLAuthenticateRequest()
		req.Version, req.SASLAuthBytes = 2, message
		if err := known.choose(req); err != nil {
			return 0, err
		}
		if answer, err = ask(req); err != nil {
			return 0, err
		}
		resp := answer.(*kmsg.SASLAuthenticateResponse)
		if code := protocol.ErrorCode(resp.ErrorCode); code != protocol.None {
			text := code.String()
			if resp.ErrorMessage != nil {
				text = *resp.ErrorMessage
			}
			return 0, fmt.Errorf("%w: %s", ErrLogin, text)
		}
		last := done // some mechanisms finish with a message that must still be sent
		if !last {
			done, message, err = session.Challenge(resp.SASLAuthBytes)
		}
		if last || done && err == nil && len(message) == 0 {
			return time.Duration(max(0, min(resp.SessionLifetimeMillis, maxLifetimeMillis))) * time.Millisecond, nil
		}
	}
	return 0, fmt.Errorf("%w: %s: %w", ErrLogin, client.Name(), err)
}

// login authenticates, and schedules reauthentication at 80% of the session lifetime (KIP-368).
func (l *lane) login(ctx context.Context, known versions, ask roundTripper) error {
	lifetime, err := login(ctx, l.client, l.to.Addr(), known, ask)
	if l.renewal = (time.Time{}); lifetime > 0 {
		l.renewal = time.Now().Add(lifetime * 8 / 10)
	}
	return err
}
