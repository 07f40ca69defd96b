package login

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	own "kserver/security/sasl"
)

// scramLogin authenticates a client with SCRAM-SHA-256 and returns the result.
func scramLogin(t *testing.T, s *Session, m sasl.Mechanism) (lifetime time.Duration, ok bool) {
	t.Helper()
	s.Begin(own.ScramSHA256, false)
	client, message, err := m.Authenticate(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	for !s.Done() {
		answer, l, refusal := s.Next(message)
		if lifetime = l; refusal != nil {
			return 0, false
		}
		if _, message, err = client.Challenge(answer); err != nil {
			t.Fatal(err)
		}
	}
	return lifetime, true
}

// TestFirstCredential: a user's credential from the configuration is valid until the metadata has that user.
func TestFirstCredential(t *testing.T) {
	image := metadata.NewImage("c")
	logins := newLogins(t, Config{
		Security: map[string]configs.Security{"A": {SASL: &configs.SASL{Mechanisms: []configs.Mechanism{{Name: own.ScramSHA256, Own: configs.Credential{User: "admin", Password: "first"}}}}}},
		Image:    func() *metadata.MetadataImage { return image },
	})
	first, second := scram.Auth{User: "admin", Pass: "first"}.AsSha256Mechanism(), scram.Auth{User: "admin", Pass: "second"}.AsSha256Mechanism()
	try := func(m sasl.Mechanism) bool {
		_, ok := scramLogin(t, logins.Session("A"), m)
		return ok
	}
	if !try(first) || try(second) {
		t.Error("the password of the configuration is not the one")
	}
	c, err := own.SHA256.NewCredential("second", own.MinIterations)
	if err != nil {
		t.Fatal(err)
	}
	d := metadata.NewDelta(image)
	if err := d.ApplyAll([]metadata.Record{&metadata.UserScramCredentialRecord{ScramCredential: metadata.ScramCredential{
		User: "admin", Mechanism: 1, Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: 4096,
	}}}); err != nil {
		t.Fatal(err)
	}
	if image = d.Image(); try(first) || !try(second) {
		t.Error("the password of the metadata is not the one")
	}
}

func TestTokens(t *testing.T) {
	clock := time.Unix(1e9, 0)
	d := metadata.NewDelta(metadata.NewImage("c"))
	if err := d.ApplyAll([]metadata.Record{&metadata.DelegationTokenRecord{DelegationToken: metadata.DelegationToken{
		ID: "t1", Owner: "User:alice", Expires: clock.Add(time.Minute).UnixMilli(),
	}}}); err != nil {
		t.Fatal(err)
	}
	withSecret := func(secret string) *Logins {
		return newLogins(t, Config{
			Security:    map[string]configs.Security{"A": {SASL: &configs.SASL{Mechanisms: []configs.Mechanism{{Name: own.ScramSHA256, MaxSession: time.Hour}}}}},
			TokenSecret: secret, Image: d.Image, Now: func() time.Time { return clock },
		})
	}
	token := func(id string) sasl.Mechanism {
		return scram.Auth{User: id, Pass: own.TokenPassword("secret", id), IsToken: true}.AsSha256Mechanism()
	}
	logins := withSecret("secret")
	for range 2 { // the second time it is cached
		s := logins.Session("A")
		if lifetime, ok := scramLogin(t, s, token("t1")); !ok || lifetime != time.Minute || s.Principal().Name != "alice" || !s.Principal().TokenAuthenticated {
			t.Errorf("%v for %v, %+v", ok, lifetime, s.Principal())
		}
	}
	if _, ok := scramLogin(t, logins.Session("A"), token("t2")); ok {
		t.Error("a token that does not exist is good")
	}
	for _, secret := range []string{"other", ""} {
		if _, ok := scramLogin(t, withSecret(secret).Session("A"), token("t1")); ok {
			t.Errorf("a token is good where the secret is %q", secret)
		}
	}
	clock = clock.Add(time.Minute)
	if _, ok := scramLogin(t, logins.Session("A"), token("t1")); ok {
		t.Error("a token that has expired is good")
	}
}
