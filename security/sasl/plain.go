package sasl

import (
	"bytes"
	"crypto/sha256"
	"crypto/subtle"
	"unicode/utf8"
)

// Passwords holds the PLAIN users. Passwords are stored as fixed-length hashes, so that comparison
// takes constant time.
type Passwords map[string][sha256.Size]byte

// NewPasswords creates Passwords from a map of user names to passwords.
func NewPasswords(users map[string]string) Passwords {
	p := make(Passwords, len(users))
	for user, password := range users {
		p[user] = sha256.Sum256([]byte(password))
	}
	return p
}

// check compares a password. It does the same work for a user that does not exist.
func (p Passwords) check(user, password []byte) bool {
	want, known := p[string(user)]
	got := sha256.Sum256(password)
	return subtle.ConstantTimeCompare(got[:], want[:]) == 1 && known
}

// plainServer is the server's side of PLAIN (RFC 4616).
type plainServer struct{ passwords Passwords }

// NewPlain begins a login with a password.
func NewPlain(p Passwords) Exchange { return plainServer{p} }

// Next implements Exchange. The error messages are Kafka's.
func (s plainServer) Next(message []byte) ([]byte, *Identity, error) {
	parts := bytes.SplitN(message, []byte{0}, 4)
	if len(parts) != 3 {
		return nil, nil, RefusePublicly("Invalid SASL/PLAIN response: expected 3 tokens, got %d", len(parts))
	}
	authzid, user, password := parts[0], parts[1], parts[2]
	switch {
	case len(user) == 0:
		return nil, nil, RefusePublicly("Authentication failed: username not specified")
	case !utf8.Valid(message):
		return nil, nil, RefusePublicly("Authentication failed: username or password is not UTF-8")
	case len(password) == 0:
		return nil, nil, RefusePublicly("Authentication failed for user %s: password not specified", user)
	case !s.passwords.check(user, password):
		return nil, nil, RefusePublicly("Authentication failed for user %s: Invalid username or password", user)
	case len(authzid) > 0 && !bytes.Equal(authzid, user):
		return nil, nil, RefusePublicly("Authentication failed for user %s: Client requested an authorization id that is different from username", user)
	}
	return []byte{}, &Identity{User: string(user)}, nil
}
