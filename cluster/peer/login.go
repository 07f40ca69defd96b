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

// ErrLogin says that the other node refuses the login of this one.
var ErrLogin = errors.New("peer: login refused")

// maxLifetimeMillis is more than any session lasts: a year.
const maxLifetimeMillis = 365 * 24 * 60 * 60 * 1000

// login logs in at the other node, and says how long the session lasts: 0 is without end. ask sends a request and returns
// the answer.
func login(ctx context.Context, client sasl.Client, address string, known versions, ask asker) (lifetime time.Duration, err error) {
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
		return 0, fmt.Errorf("%w: %w: the answer to mechanism %s is %s; the node has %q",
			ErrLogin, cause, client.Name(), code, chosen.SupportedMechanisms)
	}
	session, message, err := client.Authenticate(ctx, address)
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
		last := done // some mechanisms are done with a message that is still to be sent
		if !last {
			done, message, err = session.Challenge(resp.SASLAuthBytes)
		}
		if last || done && err == nil && len(message) == 0 {
			return time.Duration(max(0, min(resp.SessionLifetimeMillis, maxLifetimeMillis))) * time.Millisecond, nil
		}
	}
	return 0, fmt.Errorf("%w: %s: %w", ErrLogin, client.Name(), err)
}

// login logs in, and schedules the renewal of the session before most of its life is over (KIP-368).
func (l *link) login(ctx context.Context, known versions, ask asker) error {
	lifetime, err := login(ctx, l.client, l.to.Addr(), known, ask)
	if l.renewal = (time.Time{}); lifetime > 0 {
		l.renewal = time.Now().Add(lifetime * 8 / 10)
	}
	return err
}
