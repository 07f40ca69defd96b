package sasl

import (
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
	// Next takes a message of the client. The answer is to be sent to the client, also an empty one. who is nil until the
	// client has logged in, which ends the exchange, as an error does: a *Refusal for everything that a client can cause.
	Next(message []byte) (answer []byte, who *Identity, err error)
}

// Refuser is an Exchange that sends a refusal as an answer, and fails only when the client confirms it.
type Refuser interface {
	// Refusal is nil until such an answer was returned.
	Refusal() *Refusal
}

// Identity is who has logged in.
type Identity struct {
	User string
	// Token says that the client showed a delegation token.
	Token bool
	// Expires is when what the client showed ends; zero when it does not.
	Expires time.Time
}

// Refusal is the error of a login that fails.
type Refusal struct {
	// Public is what the client is told, "" when it is told no reason: some would say which users there are.
	Public string
	// Reason is for the log.
	Reason string
}

// Error implements error.
func (r *Refusal) Error() string { return r.Reason }

// refuse makes a Refusal whose reason only the log has.
func refuse(format string, args ...any) error { return &Refusal{Reason: fmt.Sprintf(format, args...)} }

// tell makes a Refusal whose reason the client is told.
func tell(format string, args ...any) error {
	text := fmt.Sprintf(format, args...)
	return &Refusal{Public: text, Reason: text}
}
