package sasl

import (
	"encoding/base64"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	client "github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// talk runs a client's SASL exchange, and returns the server's result.
func talk(t *testing.T, m client.Mechanism, server Exchange) (*Identity, error) {
	t.Helper()
	session, message, err := m.Authenticate(t.Context(), "host")
	if err != nil {
		t.Fatal(err)
	}
	for {
		response, who, err := server.Next(message)
		if err != nil {
			return nil, err
		}
		done, next, err := session.Challenge(response)
		if err != nil {
			t.Fatalf("the client refuses the server: %v", err)
		}
		if done != (who != nil) {
			t.Fatalf("the client is done: %v, the server: %v", done, who != nil)
		}
		if done {
			return who, nil
		}
		message = next
	}
}

// users are credentials of both mechanisms.
type users map[string]ScramCredential

func (u users) User(m ScramMechanism, name string) (ScramCredential, bool) {
	c, ok := u[m.String()+name]
	if !ok {
		c = m.Decoy(u[m.String()+"alice"], name)
	}
	return c, ok
}

func (u users) Token(m ScramMechanism, id string) (ScramCredential, Identity, bool) {
	c, ok := u.User(m, "token:"+id)
	return c, Identity{User: "owner", Expires: time.Unix(1e9, 0)}, ok
}

func newUsers(t *testing.T) users {
	u := users{}
	for _, m := range ScramMechanisms {
		for name, password := range map[string]string{"alice": "pass,wörd=", "b=o,b": "bob's", "token:t1": "hmac"} {
			c, err := m.NewCredential(password, MinIterations)
			if err != nil {
				t.Fatal(err)
			}
			u[m.String()+name] = c
		}
	}
	return u
}

func TestClientsLogIn(t *testing.T) {
	u := newUsers(t)
	passwords := NewPasswords(map[string]string{"alice": "secret"})
	for _, c := range []struct {
		name   string
		client client.Mechanism
		server Exchange
		want   Identity
	}{
		{"plain", plain.Auth{User: "alice", Pass: "secret"}.AsMechanism(), NewPlain(passwords), Identity{User: "alice"}},
		{"plain with its own name", plain.Auth{Zid: "alice", User: "alice", Pass: "secret"}.AsMechanism(), NewPlain(passwords), Identity{User: "alice"}},
		{"scram 256", scram.Auth{User: "alice", Pass: "pass,wörd="}.AsSha256Mechanism(), NewScram(SHA256, u),
			Identity{User: "alice", ScramName: "alice"}},
		{"scram 512", scram.Auth{User: "b=o,b", Pass: "bob's"}.AsSha512Mechanism(), NewScram(SHA512, u),
			Identity{User: "b=o,b", ScramName: "b=o,b"}},
		{"scram with its own name", scram.Auth{Zid: "b=o,b", User: "b=o,b", Pass: "bob's"}.AsSha512Mechanism(), NewScram(SHA512, u),
			Identity{User: "b=o,b", ScramName: "b=o,b"}},
		{"token", scram.Auth{User: "t1", Pass: "hmac", IsToken: true}.AsSha256Mechanism(), NewScram(SHA256, u),
			Identity{User: "owner", Token: true, ScramName: "t1", Expires: time.Unix(1e9, 0)}},
	} {
		who, err := talk(t, c.client, c.server)
		if s, ok := c.server.(*scramServer); ok {
			c.want.Salt, c.want.StoredKey = string(s.credential.Salt), string(s.credential.StoredKey)
		}
		if err != nil || !reflect.DeepEqual(*who, c.want) {
			t.Errorf("%s: %+v, %v, want %+v", c.name, who, err, c.want)
		}
	}
}

func TestClientsAreRefused(t *testing.T) {
	u := newUsers(t)
	passwords := NewPasswords(map[string]string{"alice": "secret"})
	const different = "Client requested an authorization id that is different from username"
	for _, c := range []struct {
		name   string
		client client.Mechanism
		server Exchange
		public string
	}{
		{"plain, wrong password", plain.Auth{User: "alice", Pass: "Secret"}.AsMechanism(), NewPlain(passwords), "Authentication failed for user alice: Invalid username or password"},
		{"plain, no such user", plain.Auth{User: "carol", Pass: "secret"}.AsMechanism(), NewPlain(passwords), "Authentication failed for user carol: Invalid username or password"},
		{"plain, other name", plain.Auth{Zid: "bob", User: "alice", Pass: "secret"}.AsMechanism(), NewPlain(passwords), "Authentication failed for user alice: " + different},
		{"scram, wrong password", scram.Auth{User: "alice", Pass: "secret"}.AsSha256Mechanism(), NewScram(SHA256, u), ""},
		{"scram, no such user", scram.Auth{User: "carol", Pass: "secret"}.AsSha256Mechanism(), NewScram(SHA256, u), ""},
		{"scram, other name", scram.Auth{Zid: "bob", User: "alice", Pass: "pass,wörd="}.AsSha256Mechanism(), NewScram(SHA256, u), "Authentication failed: " + different},
		{"a user as a token", scram.Auth{User: "alice", Pass: "pass,wörd=", IsToken: true}.AsSha256Mechanism(), NewScram(SHA256, u), ""},
		{"a token as a user", scram.Auth{User: "t1", Pass: "hmac"}.AsSha256Mechanism(), NewScram(SHA256, u), ""},
	} {
		who, err := talk(t, c.client, c.server)
		if refusal, ok := errors.AsType[*Refusal](err); !ok || refusal.Public != c.public {
			t.Errorf("%s: %+v, %v, want %q", c.name, who, err, c.public)
		}
	}
}

// TestExampleOfTheStandard is the exchange of RFC 7677, section 3.
func TestExampleOfTheStandard(t *testing.T) {
	salt := []byte{0x5b, 0x6d, 0x99, 0x68, 0x9d, 0x12, 0x35, 0x8e, 0xec, 0xa0, 0x4b, 0x14, 0x12, 0x36, 0xfa, 0x81}
	salted, err := SHA256.SaltedPassword("pencil", salt, 4096)
	if err != nil {
		t.Fatal(err)
	}
	begin := func() *scramServer {
		s := NewScram(SHA256, users{ScramSHA256 + "user": SHA256.Credential(salted, salt, 4096)}).(*scramServer)
		s.nonce = func() string { return "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0" }
		response, _, err := s.Next([]byte("n,,n=user,r=rOprNGfwEbeRWgbNEkqO"))
		if want := "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"; string(response) != want || err != nil {
			t.Fatalf("%s, %v, want %s", response, err, want)
		}
		return s
	}
	final := "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
	response, who, err := begin().Next([]byte(final))
	if want := "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="; string(response) != want || err != nil || who.User != "user" {
		t.Fatalf("%s, %v, %v, want %s", response, who, err, want)
	}
	for _, wrong := range []string{
		strings.Replace(final, "rOprNGfwEbeRWgbNEkqO", "", 1), // the nonce has the right suffix only
		strings.Replace(final, "p=dH", "p=dG", 1),
		strings.Replace(final, "p=dHzb", "p=", 1),
		strings.Replace(final, "c=biws", "c=eSws", 1),
		"",
	} {
		if _, who, err := begin().Next([]byte(wrong)); who != nil || err == nil {
			t.Errorf("%s is taken", wrong)
		}
	}
}

// TestDoubledNonce logs in as librdkafka before 2.6.1 does, which sends its nonce twice at the end.
func TestDoubledNonce(t *testing.T) {
	salted, err := SHA256.SaltedPassword("p", []byte("salt"), MinIterations)
	if err != nil {
		t.Fatal(err)
	}
	for nonces, good := range map[string]bool{"own own server": true, "own server": true, "own own own server": false, "other own server": false, "server": false, "own server server": false} {
		s := NewScram(SHA256, users{ScramSHA256 + "u": SHA256.Credential(salted, []byte("salt"), MinIterations)}).(*scramServer)
		s.nonce = func() string { return "server" }
		response, _, err := s.Next([]byte("n,,n=u,r=own"))
		if err != nil {
			t.Fatal(err)
		}
		final := "c=biws,r=" + strings.ReplaceAll(nonces, " ", "")
		signed := "n=u,r=own," + string(response) + "," + final
		proof, stored := SHA256.hmac(salted, "Client Key"), SHA256.Credential(salted, nil, 0).StoredKey
		for i, b := range SHA256.hmac(stored, signed) {
			proof[i] ^= b
		}
		if _, who, err := s.Next([]byte(final + ",p=" + base64.StdEncoding.EncodeToString(proof))); (who != nil) != good {
			t.Errorf("%s: %v, %v", nonces, who, err)
		}
	}
}

func TestUnknownUsersLookLikeOthers(t *testing.T) {
	u := newUsers(t)
	salt := func(name string) string {
		response, _, err := NewScram(SHA256, u).Next([]byte("n,,n=" + name + ",r=x"))
		if err != nil {
			t.Fatal(err)
		}
		_, rest, _ := strings.Cut(string(response), ",")
		return rest
	}
	alice, carol, dave := salt("alice"), salt("carol"), salt("dave")
	if carol != salt("carol") || carol == dave || len(carol) != len(alice) || !strings.HasSuffix(carol, ",i=4096") {
		t.Errorf("alice has %s, carol %s and dave %s", alice, carol, dave)
	}
}

func TestPlainMessages(t *testing.T) {
	for message, want := range map[string]string{
		"":                    "Invalid SASL/PLAIN response: expected 3 tokens, got 1",
		"alice\x00secret":     "Invalid SASL/PLAIN response: expected 3 tokens, got 2",
		"\x00a\x00b\x00c\x00": "Invalid SASL/PLAIN response: expected 3 tokens, got 4",
		"\x00\x00secret":      "Authentication failed: username not specified",
		"\x00alice\x00":       "Authentication failed for user alice: password not specified",
		"\x00al\xff\x00x":     "Authentication failed: username or password is not UTF-8",
	} {
		_, who, err := NewPlain(NewPasswords(map[string]string{"alice": ""})).Next([]byte(message))
		if refusal, ok := errors.AsType[*Refusal](err); !ok || refusal.Public != want {
			t.Errorf("%q: %v, %v, want %s", message, who, err, want)
		}
	}
}

func FuzzExchanges(f *testing.F) {
	u := users{}
	for _, m := range ScramMechanisms {
		u[m.String()+"alice"] = m.Credential([]byte("salted"), []byte("salt"), MinIterations)
	}
	f.Add(byte(0), []byte("\x00alice\x00secret"), []byte{})
	f.Add(byte(1), []byte("n,a=alice,n=alice,r=abc,tokenauth=true"), []byte("c=biws,r=abc,p=AAAA"))
	f.Add(byte(2), []byte("n,,n=a=2Cb,r=abc"), []byte("c=biws,r=abc,x=y,p="))
	f.Add(byte(3), []byte("n,,\x01auth=Bearer eyJhbGciOiJub25lIn0.eyJzdWIiOiJhIiwiZXhwIjo5fQ.\x01traceId=1\x01\x01"), []byte("\x01"))
	f.Add(byte(4), []byte("n,,\x01auth=Bearer eyJhbGciOiJSUzI1NiJ9.e30.AAAA\x01\x01"), []byte("\x01"))
	keys := &Keys{again: make(chan struct{}, 1)}
	set, err := parseKeys([]byte(`{"keys":[{"kty":"EC","crv":"P-256","x":"f83OJ3D2xF1Bg8vub9tLe1gHMzV76e8Tus9uPHvRVEU","y":"x_FEzRu9m36HLN_tue659LNpXW6pCyStikYjKIWI5a0"}]}`))
	if err != nil {
		f.Fatal(err)
	}
	keys.set, keys.unknown = set, map[[32]byte]time.Time{}
	f.Fuzz(func(t *testing.T, kind byte, first, second []byte) {
		e := []Exchange{
			NewPlain(NewPasswords(map[string]string{"alice": "wonder"})), NewScram(SHA256, u), NewScram(SHA512, u),
			NewOAuth(NewUnsecuredVerifier(OAuthConfig{})), NewOAuth(NewVerifier(OAuthConfig{}, keys)),
		}[kind%5]
		for _, message := range [][]byte{first, second} {
			response, who, err := e.Next(message)
			if err != nil {
				if _, ok := errors.AsType[*Refusal](err); !ok && !errors.Is(err, ErrUndecided) || who != nil {
					t.Fatalf("%v with the error %v", who, err)
				}
				return
			}
			if who != nil {
				if who.User == "" || kind%5 != 3 && who.User != "alice" {
					t.Fatalf("%+v has logged in", who)
				}
				return
			}
			if len(response) == 0 {
				t.Fatal("no answer, no end and no error")
			}
		}
	})
}
