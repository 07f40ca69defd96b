package sasl

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
)

var now = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

type claims map[string]any

// with returns the claims with one change; a nil value removes the claim.
func (c claims) with(name string, value any) claims {
	out := claims{name: value}
	for k, v := range c {
		if k != name {
			out[k] = v
		}
	}
	if value == nil {
		delete(out, name)
	}
	return out
}

func (c claims) unsecured() string {
	text, _ := json.Marshal(c)
	return base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + base64.RawURLEncoding.EncodeToString(text) + "."
}

func (c claims) signed(t *testing.T, alg jose.SignatureAlgorithm, key any) string {
	t.Helper()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: alg, Key: key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	text, _ := json.Marshal(c)
	signed, err := signer.Sign(text)
	if err != nil {
		t.Fatal(err)
	}
	token, err := signed.CompactSerialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func TestClaims(t *testing.T) {
	good := claims{"sub": "alice", "exp": now.Unix() + 60, "iat": now.Unix(), "iss": "https://issuer", "aud": []string{"x", "kafka"}, "scope": "read write"}
	cfg := OAuthConfig{
		Audiences: []string{"kafka", "other"}, Issuer: "https://issuer", ClockSkew: 30 * time.Second, RequiredScope: []string{"read"},
		Now: func() time.Time { return now },
	}
	verifier := NewUnsecuredVerifier(cfg)
	for _, c := range []struct {
		token claims
		err   string
	}{
		{good, ""},
		{good.with("aud", "kafka"), ""},
		{good.with("scope", []string{"write", "read"}), ""},
		{good.with("exp", now.Unix()-29), ""},
		{good.with("exp", now.Unix()-30), "the token expired at 2026-01-02T03:03:35Z"},
		{good.with("exp", nil), "the claim exp is missing"},
		{good.with("exp", "soon"), "the claim exp is not a timestamp"},
		{good.with("nbf", now.Unix()+31), "is not valid yet"},
		{good.with("iat", now.Unix()+31), "is not valid yet"},
		{good.with("sub", nil), "the claim sub does not contain a user name"},
		{good.with("sub", 7), "the claim sub does not contain a user name"},
		{good.with("sub", " "), "the claim sub does not contain a user name"},
		{good.with("iss", "https://issuer/"), `the issuer is "https://issuer/", not "https://issuer"`},
		{good.with("iss", nil), `the issuer is ""`},
		{good.with("aud", nil), "is not one of"},
		{good.with("aud", "Kafka"), "is not one of"},
		{good.with("scope", "readwrite"), `does not include "read"`},
		{good.with("scope", 1), "neither a string nor a list"},
	} {
		who, err := verifier.Verify(c.token.unsecured())
		if c.err == "" && (err != nil || who.User != "alice") || c.err != "" && (err == nil || !strings.Contains(err.Error(), c.err)) {
			t.Errorf("%v: %v, %v, want %q", c.token, who, err, c.err)
		}
	}
	cfg.SubClaim, cfg.ScopeClaim = "user", "scp"
	who, err := NewUnsecuredVerifier(cfg).Verify(good.with("user", "bob").with("scp", []string{"read"}).unsecured())
	if err != nil || who.User != "bob" || !who.Expires.Equal(now.Add(time.Minute)) {
		t.Errorf("%v, %v", who, err)
	}
}

func TestSignedTokens(t *testing.T) {
	rsaKey, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	ecKey, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	otherKey, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	set, _ := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{
		{Key: rsaKey.Public(), KeyID: "r1", Use: "sig", Algorithm: "RS256"}, {Key: ecKey.Public(), KeyID: "e1"},
		{Key: []byte("a secret that is not for checking tokens"), KeyID: "h1"},
	}})
	file := filepath.Join(t.TempDir(), "keys.json")
	if err := os.WriteFile(file, set, 0o600); err != nil {
		t.Fatal(err)
	}
	var asked atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !asked.Swap(true) {
			http.Error(w, "not yet", http.StatusServiceUnavailable)
			return
		}
		_, _ = w.Write(set)
	}))
	defer server.Close()
	good := claims{"sub": "alice", "exp": now.Unix() + 60, "iat": now.Unix()}
	for _, address := range []string{"file://" + file, server.URL} {
		if err := CheckKeysURL(address); err != nil {
			t.Error(address, err)
		}
		keys := ReadKeys(KeysConfig{URL: address, Refresh: time.Hour, Backoff: time.Millisecond, BackoffMax: time.Millisecond})
		for usable, _ := keys.State(); !usable; usable, _ = keys.State() {
			time.Sleep(time.Millisecond)
		}
		verifier := NewVerifier(OAuthConfig{Now: func() time.Time { return now }}, keys)
		for _, c := range []struct {
			name, token string
			ok          bool
		}{
			{"RSA", good.signed(t, jose.RS256, jose.JSONWebKey{Key: rsaKey, KeyID: "r1"}), true},
			{"EC", good.signed(t, jose.ES256, jose.JSONWebKey{Key: ecKey, KeyID: "e1"}), true},
			{"no key id", good.signed(t, jose.ES256, ecKey), true},
			{"unknown key id", good.signed(t, jose.ES256, jose.JSONWebKey{Key: ecKey, KeyID: "e2"}), false},
			{"other key of that id", good.signed(t, jose.ES256, jose.JSONWebKey{Key: otherKey, KeyID: "e1"}), false},
			{"a secret as the key", good.signed(t, jose.HS256, jose.JSONWebKey{Key: []byte("a secret that is not for checking tokens"), KeyID: "h1"}), false},
			{"no signature", good.unsecured(), false},
		} {
			if who, err := verifier.Verify(c.token); (err == nil) != c.ok {
				t.Errorf("%s, keys at %s: %v, %v", c.name, address, who, err)
			}
		}
		keys.Close()
	}
}

func TestLoginWithToken(t *testing.T) {
	verifier := NewUnsecuredVerifier(OAuthConfig{Now: func() time.Time { return now }})
	token := claims{"sub": "alice", "exp": now.Unix() + 60}.unsecured()
	who, err := talk(t, oauth.Auth{Token: token, Extensions: map[string]string{"trace": "1"}}.AsMechanism(), NewOAuth(verifier))
	if err != nil || who.User != "alice" {
		t.Errorf("%v, %v", who, err)
	}
	if _, err := talk(t, oauth.Auth{Token: token, Zid: "bob"}.AsMechanism(), NewOAuth(verifier)); err == nil {
		t.Error("alice logs in as bob")
	}
	s := NewOAuth(verifier)
	response, who, err := s.Next([]byte("n,,\x01auth=Bearer " + token + "x\x01\x01"))
	if string(response) != `{"status":"invalid_token"}` || who != nil || err != nil {
		t.Errorf("%s, %v, %v", response, who, err)
	}
	_, _, err = s.Next([]byte{1})
	if refusal, ok := errors.AsType[*Refusal](err); !ok || refusal.Public != `{"status":"invalid_token"}` {
		t.Error(err)
	}
}

func TestAddressesOfKeys(t *testing.T) {
	for _, address := range []string{"", "keys.json", "/keys.json", "ftp://h/keys", "file://host/keys", "https://", "://"} {
		if CheckKeysURL(address) == nil {
			t.Errorf("%q is taken", address)
		}
	}
}

// A token that names an audience is for that audience only (RFC 7519, section 4.1.3), so a broker
// without an expected audience refuses it.
func TestTokenForAnotherService(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	keys := Keys{set: keySet{keys: []jose.JSONWebKey{{Key: key.Public()}}}}
	cfg := OAuthConfig{Now: func() time.Time { return now }}
	token := claims{"sub": "alice", "exp": now.Unix() + 60}
	if _, err := NewVerifier(cfg, &keys).Verify(token.signed(t, jose.ES256, key)); err != nil {
		t.Errorf("a token without an audience: %v", err)
	}
	for _, audience := range []any{"billing", []string{"billing", "mail"}, "", []string{}} {
		_, err := NewVerifier(cfg, &keys).Verify(token.with("aud", audience).signed(t, jose.ES256, key))
		if err == nil || !strings.Contains(err.Error(), "sasl.oauthbearer.expected.audience") {
			t.Errorf("audience %q: %v, want a refusal that names the setting", audience, err)
		}
	}
	lenient := OAuthConfig{Now: cfg.Now, AnyAudience: true}
	billing := token.with("aud", "billing").signed(t, jose.ES256, key)
	if _, err := NewVerifier(lenient, &keys).Verify(billing); err != nil {
		t.Errorf("with AnyAudience: %v", err)
	}
	lenient.Audiences = []string{"kafka"}
	if _, err := NewVerifier(lenient, &keys).Verify(billing); err == nil {
		t.Error("AnyAudience overrides the expected audience")
	}
	// Unsecured tokens have no setting for the audience, and Kafka does not check it.
	if _, err := NewUnsecuredVerifier(cfg).Verify(token.with("aud", "billing").unsecured()); err != nil {
		t.Errorf("an unsecured token: %v", err)
	}
}
