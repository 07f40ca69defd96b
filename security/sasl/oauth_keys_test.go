package sasl

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"errors"
	"log/slog"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kserver/internal/testkit"
	"kserver/security/certificates/certificatestest"

	"github.com/go-jose/go-jose/v4"
)

// A token is refused only when the keys are known to be current.
func TestUnknownKeyIsUndecided(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file, log := filepath.Join(t.TempDir(), "keys"), &testkit.Log{}
		keys := ReadKeys(KeysConfig{
			URL: "file://" + file, Refresh: time.Hour, Backoff: time.Second, BackoffMax: time.Second,
			Logger: slog.New(slog.NewTextHandler(log, nil)),
		})
		defer keys.Close()
		key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		publish := func(id string) {
			set, _ := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: id}, {Key: []byte("s"), KeyID: "hmac"}}})
			certificatestest.File(t, filepath.Dir(file), "keys", string(set))
		}
		try := func(id string) string {
			defer time.Sleep(1100 * time.Millisecond)
			token := claims{"sub": "alice", "exp": time.Now().Unix() + 60}.signed(t, jose.ES256, jose.JSONWebKey{Key: key, KeyID: id})
			response, who, err := NewOAuth(NewVerifier(OAuthConfig{}, keys)).Next([]byte("n,,\x01auth=Bearer " + token + "\x01\x01"))
			switch {
			case errors.Is(err, ErrUndecided) && response == nil:
				return "undecided"
			case who != nil:
				return "accepted"
			}
			return "refused"
		}
		want := func(id string, results ...string) {
			t.Helper()
			for i, want := range results {
				if got := try(id); got != want {
					t.Errorf("attempt %d with key %s is %s, want %s", i+1, id, got, want)
				}
			}
		}
		want("1", "undecided", "undecided")
		publish("1")
		want("1", "undecided", "accepted")
		publish("2")
		want("2", "undecided", "accepted")
		want("1", "refused")
		want("forged", "undecided", "refused")
		certificatestest.File(t, filepath.Dir(file), "keys", "the provider fails")
		want("3", "undecided", "undecided")
		want("2", "accepted")
		if usable, err := keys.State(); !usable || err == nil || strings.Count(log.String(), "hmac") != 1 {
			t.Errorf("usable %t, %v; the log:\n%s", usable, err, log)
		}
		certificatestest.File(t, filepath.Dir(file), "keys", `{"keys":[]}`)
		want("2", "accepted", "undecided")
	})
}

func TestSpellingOfKeys(t *testing.T) {
	rsaKey, _ := rsa.GenerateKey(rand.Reader, 2048)
	ecKey, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	point, _ := ecKey.PublicKey.Bytes()
	raw, n := base64.RawURLEncoding.EncodeToString, rsaKey.N.Bytes()
	r := claims{"kty": "RSA", "e": "AQAB", "n": raw(n)}
	e := claims{"kty": "EC", "crv": "P-256", "x": raw(point[1:33]), "y": raw(point[33:])}
	for name, c := range map[string]struct {
		key  claims
		want crypto.PublicKey // nil if the key must be skipped
	}{
		"padding":          {r.with("n", base64.URLEncoding.EncodeToString(n)), rsaKey.Public()},
		"another alphabet": {r.with("n", base64.StdEncoding.EncodeToString(n)), rsaKey.Public()},
		"hexadecimal x5t":  {r.with("x5t", strings.Repeat("AB", 20)), rsaKey.Public()},
		"empty x5c":        {r.with("x5c", []string{""}), rsaKey.Public()},
		"a sign byte":      {e.with("x", raw(append([]byte{0}, point[1:33]...))), ecKey.Public()},
		"off the curve":    {e.with("y", e["x"]), nil},
		"no modulus":       {r.with("n", nil), nil},
		"other operations": {r.with("key_ops", []string{"encrypt"}), nil},
		"for encryption":   {r.with("use", "enc"), nil},
	} {
		text, _ := json.Marshal(claims{"keys": []claims{c.key}})
		set, err := parseKeys(text)
		if c.want == nil && len(set.skipped) != 1 || c.want != nil && (err != nil || !reflect.DeepEqual(set.keys[0].Key, c.want)) {
			t.Errorf("%s: %v, skipped %q", name, err, set.skipped)
		}
	}
}
