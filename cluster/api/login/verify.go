package login

import (
	"cmp"
	"crypto/hmac"
	"errors"
	"fmt"
	"strings"

	"kserver/security/acl"
	"kserver/security/sasl"
)

// ErrNoMechanism means that a listener has no mechanism for a kind of credentials.
var ErrNoMechanism = errors.New("the listener has no mechanism for these credentials")

// Verified is the result of a login without a SASL exchange, as over HTTP.
type Verified struct {
	User, Mechanism string
	Groups          *acl.Groups
	// Current reports whether the password is still the user's, or the token has not expired. It is
	// cheap enough to call for every request.
	Current func() bool
}

// VerifyPassword checks a password with the PLAIN and SCRAM mechanisms of a listener. It takes
// milliseconds, whether or not the user exists, and is not counted: see Count.
//
// Errors: ErrNoMechanism, ErrRefused.
func (l *Logins) VerifyPassword(listener, user, password string) (Verified, error) {
	err := ErrNoMechanism
	for _, m := range l.mechanisms(listener) {
		var current func() bool
		if scram, ok := sasl.ScramByName(m.name); ok {
			current = verifyScram(scram, m.users, user, password)
		} else if m.name != sasl.Plain {
			continue
		} else if _, identity, _ := m.begin().Next([]byte("\x00" + user + "\x00" + password)); identity != nil {
			current = func() bool { return true } // PLAIN users change only with a restart
		}
		if current != nil {
			return Verified{User: user, Mechanism: m.name, Current: current}, nil
		}
		err = fmt.Errorf("%w: wrong user name or password", ErrRefused)
	}
	return Verified{}, err
}

// verifyScram returns nil for a wrong password, and otherwise the function for Verified.Current.
func verifyScram(m sasl.ScramMechanism, users sasl.Credentials, user, password string) func() bool {
	stored, _ := users.User(m, user) // a decoy if the user does not exist
	key, err := m.StoredKey(password, stored)
	if err != nil {
		return nil
	}
	current := func() bool {
		stored, exists := users.User(m, user)
		return hmac.Equal(key, stored.StoredKey) && exists
	}
	if !current() {
		return nil
	}
	return current
}

// VerifyToken is like VerifyPassword, for a token and the listener's OAUTHBEARER mechanism. It can also
// fail with ErrUndecided.
func (l *Logins) VerifyToken(listener, token string) (Verified, error) {
	for _, m := range l.mechanisms(listener) {
		if m.name != sasl.OAuthBearer {
			continue
		}
		if strings.Contains(token, "\x01") {
			return Verified{}, fmt.Errorf("%w: the token is malformed", ErrRefused)
		}
		exchange := m.begin()
		_, identity, err := exchange.Next([]byte("n,,\x01auth=Bearer " + token + "\x01\x01"))
		if errors.Is(err, ErrUndecided) {
			return Verified{}, err
		}
		if identity == nil {
			return Verified{}, fmt.Errorf("%w: %w", ErrRefused, cmp.Or[error](err, exchange.(sasl.Refuser).Refusal()))
		}
		// As for a SASL session, the allowed clock skew does not extend the lifetime.
		current := func() bool { return l.now().Before(identity.Expires) }
		if !current() {
			return Verified{}, fmt.Errorf("%w: the token has expired", ErrRefused)
		}
		groups := acl.NewGroups(identity.Groups, identity.Expires)
		return Verified{User: identity.User, Mechanism: m.name, Groups: groups, Current: current}, nil
	}
	return Verified{}, ErrNoMechanism
}

// Count adds a login that had no Session to Counts.
func (l *Logins) Count(accepted bool) {
	if accepted {
		l.first.Add(1)
	} else {
		l.refused.Add(1)
	}
}

func (l *Logins) mechanisms(listener string) []mechanism {
	if at := l.listeners[listener]; at != nil {
		return at.mechanisms
	}
	return nil
}
