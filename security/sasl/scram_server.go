package sasl

import (
	"bytes"
	"crypto/hmac"
	"encoding/base64"
	"fmt"
	"strings"
	"unicode/utf8"

	"kserver/internal/lazy"
)

// Credentials looks up SCRAM credentials. It is safe for concurrent use.
type Credentials interface {
	// User returns a user's credential. For an unknown user, ok is false and the credential is a
	// Decoy.
	User(m ScramMechanism, name string) (c ScramCredential, ok bool)
	// Token returns the credential of a delegation token, and its owner's User, Groups and Expires. For an unknown
	// token, ok is false and the credential is a Decoy.
	Token(m ScramMechanism, id string) (c ScramCredential, owner Identity, ok bool)
}

// scramServer is the server's side of SCRAM (RFC 5802), with the extension of KIP-48 for delegation tokens.
type scramServer struct {
	mechanism   ScramMechanism
	credentials Credentials
	nonce       func() string

	identity   Identity
	exists     bool
	credential ScramCredential
	ownNonce   string // the client's nonce
	fullNonce  string // client nonce plus server nonce; "" before the first message
	begin      string // start of the AuthMessage that both sides sign
}

// NewScram begins a login by SCRAM.
func NewScram(m ScramMechanism, c Credentials) Exchange {
	return &scramServer{mechanism: m, credentials: c, nonce: randomText}
}

// The formats of the client messages. As in Kafka, a client that offers channel binding is rejected.
var (
	clientFirst = lazy.Regexp(`^n,(?:a=([^,]*))?,(n=([^,]+),r=([!-+\--~]+)((?:,[A-Za-z]+=[^,]+)*))$`)
	clientFinal = lazy.Regexp(`^(c=[a-zA-Z0-9/+=]*,r=([!-+\--~]+)(?:,[A-Za-z]+=[^,]+)*),p=([a-zA-Z0-9/+=]+)$`)
)

// Next implements Exchange.
func (s *scramServer) Next(message []byte) ([]byte, *Identity, error) {
	if !utf8.Valid(message) {
		return nil, nil, Refuse("the message is not UTF-8")
	}
	if s.fullNonce == "" {
		response, err := s.first(string(message))
		return response, nil, err
	}
	return s.final(string(message))
}

// first processes the client's name and nonce, and responds with the salt.
func (s *scramServer) first(message string) ([]byte, error) {
	m := clientFirst().FindStringSubmatch(message)
	if m == nil {
		return nil, Refuse("the first message does not follow RFC 5802")
	}
	authzid, bare, name, nonce, extensions := m[1], m[2], m[3], m[4], m[5]
	user, ok := plainName(name)
	if !ok {
		return nil, Refuse("the name %q is not encoded as RFC 5802 requires", name)
	}
	if id, ok := plainName(authzid); !ok || id != "" && id != user {
		return nil, RefusePublicly("Authentication failed: Client requested an authorization id that is different from username")
	}
	if strings.Contains(strings.ToLower(extensions)+",", ",tokenauth=true,") {
		s.credential, s.identity, s.exists = s.credentials.Token(s.mechanism, user)
		s.identity.Token = true
	} else {
		s.credential, s.exists = s.credentials.User(s.mechanism, user)
		s.identity.User = user
	}
	s.identity.ScramName = user
	s.ownNonce, s.fullNonce = nonce, nonce+s.nonce()
	response := fmt.Sprintf("r=%s,s=%s,i=%d", s.fullNonce, base64.StdEncoding.EncodeToString(s.credential.Salt), s.credential.Iterations)
	s.begin = bare + "," + response + ","
	return []byte(response), nil
}

// final verifies the client's proof and responds with the server signature. librdkafka before 2.6.1
// repeats its own nonce, but still includes the full nonce. The client's channel binding data is not
// checked: the server has no channel binding, and the authorization id that it could protect must
// equal the user name.
func (s *scramServer) final(message string) ([]byte, *Identity, error) {
	m := clientFinal().FindStringSubmatch(message)
	if m == nil {
		return nil, nil, Refuse("the last message does not follow RFC 5802")
	}
	withoutProof, nonce := m[1], m[2]
	proof, err := base64.StdEncoding.DecodeString(m[3])
	signed := s.begin + withoutProof
	key := s.mechanism.hmac(s.credential.StoredKey, signed)
	switch {
	case nonce != s.fullNonce && nonce != s.ownNonce+s.fullNonce:
		return nil, nil, Refuse("the client's nonce does not match this exchange")
	case err != nil || len(proof) != len(key):
		return nil, nil, Refuse("the client proof has the wrong length")
	}
	for i := range key {
		key[i] ^= proof[i]
	}
	stored := s.mechanism.hash()
	stored.Write(key)
	right := hmac.Equal(stored.Sum(nil), s.credential.StoredKey)
	switch {
	case !s.exists && s.identity.Token:
		return nil, nil, Refuse("there is no such delegation token")
	case !s.exists:
		return nil, nil, Refuse("user %q has no credential for %s", s.identity.User, s.mechanism)
	case !right:
		return nil, nil, Refuse("wrong password for user %q", s.identity.User)
	}
	s.identity.Salt, s.identity.StoredKey = string(s.credential.Salt), string(s.credential.StoredKey)
	signature := s.mechanism.hmac(s.credential.ServerKey, signed)
	return bytes.Join([][]byte{[]byte("v="), base64.StdEncoding.AppendEncode(nil, signature)}, nil), &s.identity, nil
}

// plainName decodes the escaped '=' and ',' in a name.
func plainName(encoded string) (string, bool) {
	rest := strings.NewReplacer("=2C", "", "=3D", "").Replace(encoded)
	return strings.NewReplacer("=2C", ",", "=3D", "=").Replace(encoded), !strings.Contains(rest, "=")
}
