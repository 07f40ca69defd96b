package login

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"kserver/protocol"
	"kserver/security/acl"
	"kserver/security/sasl"
)

var (
	// ErrNotLoggedIn means that a client sent a request before authenticating.
	ErrNotLoggedIn = errors.New("the client has not authenticated")
	// ErrExpired means that a client sent a request after its session expired (KIP-368).
	ErrExpired = errors.New("the client's session has expired without re-authentication")
	// ErrRefused means that authentication failed.
	ErrRefused = errors.New("login refused")
	// ErrUndecided means that the credentials cannot be checked now, and may be right.
	ErrUndecided = sasl.ErrUndecided
	// Undecided is the refusal for ErrUndecided. It is only audited. Clients take any error in a SASL response as final, but retry
	// when the connection closes without a response.
	Undecided = protocol.Errorf(protocol.BrokerNotAvailable, "%v", ErrUndecided)
)

// Session is the SASL state of one connection. Only SASL requests are allowed from Begin until
// authentication completes. Before the first login, ApiVersions is allowed too.
type Session struct {
	// IsNode says that the client is a kserver node, which retries after any refusal, and explains it in its log.
	IsNode bool

	logins   *Logins
	listener *listener
	now      func() time.Time

	mechanism *mechanism    // of the most recent login attempt
	exchange  sasl.Exchange // nil if no login is in progress
	// byName is set for a token with the name of a super user who has no password. The session ends if one appears, as it may when a
	// controller catches up with the metadata. The next login is then checked by reservedNames.
	byName    bool
	bare      bool // messages are raw, without a request header (SaslHandshake v0)
	principal protocol.Principal
	groups    *acl.Groups
	done      bool      // the client has logged in
	expires   time.Time // zero if the session never expires
	err       error     // why the last login failed
	announced error     // a failure that the client has not acknowledged yet

	// since is the metadata offset at the last Begin, and stale says that the node had not caught up by then. Both are only for SCRAM.
	since int64
	stale bool
	// stored is the user or token in the metadata with which the client has logged in, or nil. Any goroutine may read it.
	stored atomic.Pointer[storedLogin]
}

// Done reports whether the client has logged in.
func (s *Session) Done() bool { return s.done }

// Err returns why the last login failed, or nil. The error wraps ErrRefused or ErrUndecided, and the
// connection must then be closed.
func (s *Session) Err() error { return s.err }

// Announced returns a failure that was sent to the client but is final only when the client
// acknowledges it, as with OAUTHBEARER. Many clients disconnect instead. The error wraps ErrRefused;
// it is nil for other logins.
func (s *Session) Announced() error { return s.announced }

// Principal returns the client's identity, once it has authenticated.
func (s *Session) Principal() protocol.Principal { return s.principal }

// Groups returns the groups of the last login. Each re-authentication replaces them.
func (s *Session) Groups() *acl.Groups { return s.groups }

// MaxMessageBytes returns the size limit of a SASL message; a value <= 0 means no limit.
func (s *Session) MaxMessageBytes() int { return s.listener.maxMessageBytes }

// Mechanism returns the mechanism of the last login attempt, or "" before the first.
func (s *Session) Mechanism() string {
	if s.mechanism == nil {
		return ""
	}
	return s.mechanism.name
}

// Mechanisms returns the names of the listener's mechanisms.
func (s *Session) Mechanisms() []string { return s.listener.names }

// Bare reports whether the next frame is a raw SASL message, without a request header.
func (s *Session) Bare() bool { return s.exchange != nil && s.bare }

// Admit returns nil if a request with the API key is allowed now, else ErrNotLoggedIn or ErrExpired.
func (s *Session) Admit(key int16) error {
	if s.done && s.exchange == nil && !s.ended() {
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

func (s *Session) ended() bool {
	expired := !s.expires.IsZero() && !s.now().Before(s.expires)
	return expired || (s.byName && s.logins.image().HasScramUser(s.principal.Name))
}

// Begin starts a login with the named mechanism and returns None on success. UnsupportedSASLMechanism
// means that the login has failed. IllegalSASLState means that the client already has a session that
// never expires, or that a failure was already announced.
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
		s.fail(fmt.Errorf("%w: the mechanism %q is not enabled on this listener", ErrRefused, name))
		return protocol.UnsupportedSASLMechanism
	}
	if s.bare = bare; s.done && m != s.mechanism {
		s.exchange = failing(fmt.Sprintf("SASL mechanism '%s' requested by client is not supported for re-authentication of mechanism '%s'",
			m.name, s.mechanism.name))
		return protocol.None
	}
	if s.mechanism, s.exchange = m, m.begin(); m.users != nil {
		s.stale, s.since = !s.logins.current(), s.logins.image().Version
	}
	return protocol.None
}

// failing is an exchange that always fails, with the string as its message.
type failing string

func (f failing) Next([]byte) ([]byte, *sasl.Identity, error) {
	return nil, nil, &sasl.Refusal{Public: string(f), Reason: string(f)}
}

// Next processes a SASL message from the client. lifetime is the remaining session time, or 0 if the
// session never expires or the exchange is not complete. refusal is the error to send to the client
// if the login failed.
func (s *Session) Next(message []byte) (challenge []byte, lifetime time.Duration, refusal *protocol.Error) {
	if s.exchange == nil {
		if s.done {
			return nil, 0, protocol.Errorf(protocol.IllegalSASLState, "SaslAuthenticate request received after successful authentication")
		}
		return nil, 0, s.refuse(protocol.IllegalSASLState, "SaslAuthenticate request received before SaslHandshake", "")
	}
	if most := s.MaxMessageBytes(); most > 0 && len(message) > most { // front limits frame sizes only before the first login
		text := fmt.Sprintf("The SASL message has %d bytes, more than sasl.server.max.receive.size.", len(message))
		return nil, 0, s.refuse(protocol.SASLAuthenticationFailed, text, text)
	}
	challenge, identity, err := s.exchange.Next(message)
	if err != nil && s.stale && !s.IsNode {
		err = fmt.Errorf("%w: this node is catching up with the cluster's users: %w", ErrUndecided, err)
	} else if identity != nil {
		err = s.track(identity)
	}
	switch {
	case errors.Is(err, ErrUndecided):
		s.err = fmt.Errorf("%s: %w", s.mechanism.name, err)
		return nil, 0, Undecided
	case err != nil:
		return nil, 0, s.refuse(protocol.SASLAuthenticationFailed, s.public(err), err.Error())
	case identity == nil:
		if r, ok := s.exchange.(sasl.Refuser); ok && r.Refusal() != nil {
			s.announced = fmt.Errorf("%w: %s: %s", ErrRefused, s.mechanism.name, r.Refusal().Reason)
			s.logins.refused.Add(1)
		}
		return challenge, 0, nil
	}
	principal := protocol.Principal{Type: protocol.UserType, Name: identity.User, TokenAuthenticated: identity.Token}
	if s.done && (principal.Type != s.principal.Type || principal.Name != s.principal.Name) {
		text := fmt.Sprintf("Cannot change principals during re-authentication from %s.%s: %s.%s",
			s.principal.Type, s.principal.Name, principal.Type, principal.Name)
		return nil, 0, s.refuse(protocol.SASLAuthenticationFailed, text, text)
	}
	if s.done {
		s.logins.renewed.Add(1)
	} else {
		s.logins.first.Add(1)
	}
	s.principal, s.groups = principal, acl.NewGroups(identity.Groups, identity.Expires)
	s.byName = s.mechanism.name == sasl.OAuthBearer && s.logins.isSuperUser(identity.User) && !s.logins.image().HasScramUser(identity.User)
	s.done, s.exchange = true, nil
	return challenge, s.setExpiry(identity.Expires), nil
}

// refuse fails the login. text is for the client, and reason for the log.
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
	if s.announced == nil { // an announced failure is already counted
		s.logins.refused.Add(1)
	}
}

// public returns the client-facing message for a mechanism's error. It does not reveal whether a user
// exists.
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

// setExpiry sets the session's expiry time: when the client's credential expires, but no later than the
// mechanism's maximum session time allows.
func (s *Session) setExpiry(credential time.Time) (lifetime time.Duration) {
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
