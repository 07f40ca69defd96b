package login

import (
	"errors"
	"fmt"
	"time"

	"kserver/protocol"
	"kserver/security/sasl"
)

var (
	// ErrNotLoggedIn says that a client asks for something before it has logged in.
	ErrNotLoggedIn = errors.New("the client has not logged in")
	// ErrExpired says that a client goes on after the end of its session (KIP-368).
	ErrExpired = errors.New("the client's session has ended, and it has not logged in again")
	// ErrRefused says that a login failed.
	ErrRefused = errors.New("login refused")
)

// Session is the login of one connection. Between Begin and the end of the login no request but the client's next message
// may come, as before the first login.
type Session struct {
	logins   *Logins
	listener *listener
	now      func() time.Time

	mechanism *mechanism    // of the login that was begun last
	exchange  sasl.Exchange // nil when no login is under way
	bare      bool          // the client's messages have no request around them
	who       protocol.Principal
	done      bool      // the client has logged in
	expires   time.Time // zero for a session without end
	err       error     // of a login that failed
	announced error     // of a login whose refusal the client has yet to confirm
}

// Done reports whether the client has logged in.
func (s *Session) Done() bool { return s.done }

// Err is why the last login failed: the connection is to be closed then. It wraps ErrRefused.
func (s *Session) Err() error { return s.err }

// Announced is why a login is refused that fails only when the client confirms the refusal, as with
// OAUTHBEARER. Many clients hang up instead. It wraps ErrRefused, and is nil for other logins.
func (s *Session) Announced() error { return s.announced }

// Principal is who the client is, once it has logged in.
func (s *Session) Principal() protocol.Principal { return s.who }

// MaxMessageBytes is the longest message of a login, if it is positive.
func (s *Session) MaxMessageBytes() int { return s.listener.maxMessageBytes }

// Mechanism is the name of the one of the last login, "" before the first.
func (s *Session) Mechanism() string {
	if s.mechanism == nil {
		return ""
	}
	return s.mechanism.name
}

// Mechanisms are the names of those that the listener has.
func (s *Session) Mechanisms() []string { return s.listener.names }

// Bare reports whether the next message is one of the mechanism, without a request around it.
func (s *Session) Bare() bool { return s.exchange != nil && s.bare }

// Admit says whether a request may be handled now: it is nil, ErrNotLoggedIn or ErrExpired.
func (s *Session) Admit(key int16) error {
	if s.done && s.exchange == nil && (s.expires.IsZero() || s.now().Before(s.expires)) {
		return nil
	}
	switch {
	case key == protocol.KeySaslHandshake, key == protocol.KeySaslAuthenticate, key == protocol.KeyApiVersions && !s.done:
		return nil
	case s.done && s.exchange == nil:
		return ErrExpired
	}
	return ErrNotLoggedIn
}

// Begin begins a login. The result is None, UnsupportedSASLMechanism, after which the login has failed, or IllegalSASLState
// when the client has logged in and its session has no end, or when it was refused.
func (s *Session) Begin(name string, bare bool) protocol.ErrorCode {
	if s.announced != nil {
		s.fail(s.announced)
		return protocol.IllegalSASLState
	}
	if s.done && s.expires.IsZero() {
		return protocol.IllegalSASLState
	}
	m, ok := s.listener.find(name)
	if !ok {
		s.fail(fmt.Errorf("%w: the listener has no mechanism %q", ErrRefused, name))
		return protocol.UnsupportedSASLMechanism
	}
	if s.bare = bare; s.done && m != s.mechanism {
		s.exchange = failing(fmt.Sprintf("SASL mechanism '%s' requested by client is not supported for re-authentication of mechanism '%s'", m.name, s.mechanism.name))
		return protocol.None
	}
	s.mechanism, s.exchange = m, m.begin()
	return protocol.None
}

// failing is the exchange of a login that fails whatever the client shows.
type failing string

func (f failing) Next([]byte) ([]byte, *sasl.Identity, error) {
	return nil, nil, &sasl.Refusal{Public: string(f), Reason: string(f)}
}

// Next takes a message of the client. lifetime is how long the session lasts from now on, 0 when it has no end or the login
// goes on. refusal is what the client is told when the login has failed.
func (s *Session) Next(message []byte) (answer []byte, lifetime time.Duration, refusal *protocol.Error) {
	if s.exchange == nil {
		if s.done {
			return nil, 0, protocol.Errorf(protocol.IllegalSASLState, "SaslAuthenticate request received after successful authentication")
		}
		return nil, 0, s.refuse(protocol.IllegalSASLState, "SaslAuthenticate request received before SaslHandshake", "")
	}
	if most := s.MaxMessageBytes(); most > 0 && len(message) > most { // only the frames before the first login have this limit
		text := fmt.Sprintf("The SASL message has %d bytes, more than sasl.server.max.receive.size.", len(message))
		return nil, 0, s.refuse(protocol.SASLAuthenticationFailed, text, text)
	}
	answer, who, err := s.exchange.Next(message)
	switch {
	case err != nil:
		return nil, 0, s.refuse(protocol.SASLAuthenticationFailed, s.public(err), err.Error())
	case who == nil:
		if r, ok := s.exchange.(sasl.Refuser); ok && r.Refusal() != nil {
			s.announced = fmt.Errorf("%w: %s: %s", ErrRefused, s.mechanism.name, r.Refusal().Reason)
			s.logins.refused.Add(1)
		}
		return answer, 0, nil
	}
	principal := protocol.Principal{Type: protocol.UserType, Name: who.User, TokenAuthenticated: who.Token}
	if s.done && (principal.Type != s.who.Type || principal.Name != s.who.Name) {
		text := fmt.Sprintf("Cannot change principals during re-authentication from %s.%s: %s.%s", s.who.Type, s.who.Name, principal.Type, principal.Name)
		return nil, 0, s.refuse(protocol.SASLAuthenticationFailed, text, text)
	}
	if s.done {
		s.logins.renewed.Add(1)
	} else {
		s.logins.first.Add(1)
	}
	s.who, s.done, s.exchange = principal, true, nil
	return answer, s.end(who.Expires), nil
}

// refuse ends the login. reason is for the log.
func (s *Session) refuse(code protocol.ErrorCode, text, reason string) *protocol.Error {
	if reason == "" {
		s.fail(fmt.Errorf("%w: %s", ErrRefused, text))
	} else {
		s.fail(fmt.Errorf("%w: %s: %s", ErrRefused, s.mechanism.name, reason))
	}
	return protocol.Errorf(code, "%s", text)
}

func (s *Session) fail(err error) {
	s.err = err
	if s.announced == nil { // else it is counted already
		s.logins.refused.Add(1)
	}
}

// public is what the client is told of the error of a mechanism. It does not say whether a user exists.
func (s *Session) public(err error) string {
	if refusal, ok := errors.AsType[*sasl.Refusal](err); ok && refusal.Public != "" {
		return refusal.Public
	}
	what := "authentication"
	if s.done {
		what = "re-authentication"
	}
	return fmt.Sprintf("Authentication failed during %s due to invalid credentials with SASL mechanism %s", what, s.mechanism.name)
}

// end sets the end of the session: when what the client showed ends, and no later than the mechanism allows.
func (s *Session) end(credential time.Time) (lifetime time.Duration) {
	now := s.now()
	s.expires = credential
	if most := s.mechanism.maxSession; most > 0 && (credential.IsZero() || credential.After(now.Add(most))) {
		s.expires = now.Add(most)
	}
	if s.expires.IsZero() {
		return 0
	}
	return max(0, s.expires.Sub(now))
}
