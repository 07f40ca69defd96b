package sasl

import (
	"errors"
	"fmt"
	"time"
)

// The names of the mechanisms.
const (
	Plain       = "PLAIN"
	ScramSHA256 = "SCRAM-SHA-256"
	ScramSHA512 = "SCRAM-SHA-512"
	OAuthBearer = "OAUTHBEARER"
	GSSAPI      = "GSSAPI"
)

// Exchange is the server's side of one login.
type Exchange interface {
	// Next processes a client message. The response must be sent to the client, even if it is empty.
	// identity is nil until authentication succeeds. Success or an error ends the exchange; every error
	// that a client can cause is a *Refusal, or wraps ErrUndecided.
	Next(message []byte) (response []byte, identity *Identity, err error)
}

// Refuser is an Exchange that sends a refusal as a response, and fails only when the client
// acknowledges it.
type Refuser interface {
	// Refusal returns the refusal that was sent as a response, or nil if none was sent yet.
	Refusal() *Refusal
}

// Identity is an authenticated user.
type Identity struct {
	User string
	// Groups are those that a token names. They end at Expires.
	Groups []string
	// Token is true if the client authenticated with a delegation token.
	Token bool
	// ScramName is the user name or token id of a SCRAM login, and "" for other mechanisms.
	ScramName string
	// Salt and StoredKey are those of the credential that a SCRAM login has matched.
	Salt, StoredKey string
	// Expires is when the client's credential expires, or zero if it never does.
	Expires time.Time
}

// ErrUndecided means that the server lacks something that it needs to check the credentials. The client must not be told that they
// are wrong, because most clients then give up.
var ErrUndecided = errors.New("the credentials cannot be checked now")

// Refusal is the error of a failed authentication.
type Refusal struct {
	// Public is the message for the client. It is "" if the reason is withheld, since some reasons
	// would reveal which users exist.
	Public string
	// Reason is for the log.
	Reason string
}

// Error implements error.
func (r *Refusal) Error() string { return r.Reason }

// Refuse returns a Refusal whose reason is only logged.
func Refuse(format string, args ...any) error { return &Refusal{Reason: fmt.Sprintf(format, args...)} }

// RefusePublicly returns a Refusal whose reason is also sent to the client.
func RefusePublicly(format string, args ...any) error {
	text := fmt.Sprintf(format, args...)
	return &Refusal{Public: text, Reason: text}
}
