package sasl

import (
	"encoding/json"
	"errors"
	"strings"

	"kserver/internal/lazy"
)

// TokenVerifier verifies a token and returns its user, groups and expiry time. The client learns only the Public text
// of a *Refusal; other errors are only logged.
type TokenVerifier interface {
	Verify(token string) (Identity, error)
}

// oauthServer is the server side of OAUTHBEARER (RFC 7628). It responds to an invalid token with a
// JSON error, and fails once the client has acknowledged the error.
type oauthServer struct {
	verifier TokenVerifier
	refusal  *Refusal // nil until a token is refused
}

// NewOAuth begins a login with a token.
func NewOAuth(v TokenVerifier) Exchange { return &oauthServer{verifier: v} }

// The format of a client message: a header, then key-value pairs that each end with \x01.
var (
	oauthFirst = lazy.Regexp(`^n,(?:a=([^,]*))?,\x01((?:[A-Za-z]+=[\x20-\x7E\r\n\t]+\x01)*)\x01$`)
	oauthToken = lazy.Regexp(`^(?i:bearer) +([-_~+/.a-zA-Z0-9]+=*)$`)
)

// Refusal implements Refuser.
func (s *oauthServer) Refusal() *Refusal { return s.refusal }

// Next implements Exchange.
func (s *oauthServer) Next(message []byte) ([]byte, *Identity, error) {
	if s.refusal != nil {
		return nil, nil, s.refusal
	}
	m := oauthFirst().FindStringSubmatch(string(message))
	if m == nil {
		return nil, nil, Refuse("the first message does not follow RFC 7628")
	}
	var token []string
	for pair := range strings.SplitSeq(m[2], "\x01") {
		if value, ok := strings.CutPrefix(pair, "auth="); ok {
			token = oauthToken().FindStringSubmatch(value)
		}
	}
	if token == nil {
		return nil, nil, Refuse("the first message has no bearer token")
	}
	identity, err := s.verifier.Verify(token[1])
	if errors.Is(err, ErrUndecided) {
		return nil, nil, err
	}
	if err != nil {
		s.refusal = &Refusal{Public: invalidToken(err), Reason: err.Error()}
		return []byte(s.refusal.Public), nil, nil
	}
	if id, ok := plainName(m[1]); !ok || id != "" && id != identity.User {
		return nil, nil, RefusePublicly("Authentication failed: Client requested an authorization id (%s) that is different from the token's principal name (%s)", id, identity.User)
	}
	return []byte{}, &identity, nil
}

// tokenError is the response to a token that is refused (RFC 7628, section 3.2.2).
type tokenError struct {
	Status      string `json:"status"`
	Description string `json:"error_description,omitempty"`
}

func invalidToken(err error) string {
	e := tokenError{Status: "invalid_token"}
	if refusal, ok := errors.AsType[*Refusal](err); ok {
		e.Description = refusal.Public
	}
	text, _ := json.Marshal(e) // strings cannot fail
	return string(text)
}

// DescribeTokenError returns the reason in a broker's response to a token, or "" if the broker has withheld it.
func DescribeTokenError(response []byte) string {
	var e tokenError
	_ = json.Unmarshal(response, &e) // any other response has no description
	return e.Description
}
