package login

import (
	"errors"
	"runtime"
	"strings"
	"testing"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/security/sasl"
)

func newLogins(t *testing.T, cfg Config) *Logins {
	t.Helper()
	logins, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(logins.Close)
	return logins
}

// newSession starts a session on a listener with PLAIN, whose sessions expire after maxSession, and
// SCRAM-SHA-256. The test controls the clock.
func newSession(t *testing.T, clock *time.Time, maxSession time.Duration) *Session {
	logins := newLogins(t, Config{
		Security: map[string]configs.Security{"A": {Protocol: configs.SASLPlaintext, SASL: &configs.SASL{MaxMessageBytes: 100, Mechanisms: []configs.Mechanism{
			{Name: sasl.Plain, MaxSession: maxSession, Passwords: map[string]string{"alice": "a", "bob": "b"}}, {Name: sasl.ScramSHA256},
		}}}, "B": {}},
		Image: func() *metadata.MetadataImage { return metadata.NewImage("c") },
		Now:   func() time.Time { return *clock },
	})
	if logins.Session("B") != nil {
		t.Error("clients log in at a listener without SASL")
	}
	return logins.Session("A")
}

func TestSession(t *testing.T) {
	clock := time.Unix(1e9, 0)
	s := newSession(t, &clock, 0)
	metadataKey := int16(3)
	if err := s.Admit(metadataKey); !errors.Is(err, ErrNotLoggedIn) {
		t.Error(err)
	}
	if err := errors.Join(s.Admit(protocol.KeyApiVersions), s.Admit(protocol.KeySaslHandshake)); err != nil {
		t.Error(err)
	}
	if code := s.Begin(sasl.Plain, true); code != protocol.None || !s.Bare() {
		t.Errorf("%s, bare %v", code, s.Bare())
	}
	if err := s.Admit(metadataKey); !errors.Is(err, ErrNotLoggedIn) {
		t.Error(err)
	}
	if _, lifetime, refusal := s.Next([]byte("\x00alice\x00a")); refusal != nil || lifetime != 0 || s.Bare() {
		t.Error(refusal, lifetime, s.Bare())
	}
	if err := s.Admit(metadataKey); err != nil || s.Principal() != (protocol.Principal{Type: "User", Name: "alice"}) || s.Err() != nil {
		t.Error(err, s.Principal(), s.Err())
	}
	// A session that never expires cannot reauthenticate.
	if code := s.Begin(sasl.Plain, false); code != protocol.IllegalSASLState {
		t.Error(code)
	}
	if _, _, refusal := s.Next([]byte("\x00alice\x00a")); refusal == nil || refusal.Code != protocol.IllegalSASLState || s.Err() != nil {
		t.Error(refusal, s.Err())
	}
}

func TestRefusedLogins(t *testing.T) {
	clock := time.Unix(1e9, 0)
	for _, c := range []struct{ mechanism, message, want string }{
		{sasl.Plain, "\x00alice\x00b", "Authentication failed for user alice: Invalid username or password"},
		{sasl.ScramSHA256, "nonsense", "Authentication failed during authentication due to invalid credentials with SASL mechanism SCRAM-SHA-256"},
	} {
		s := newSession(t, &clock, 0)
		s.Begin(c.mechanism, false)
		if _, _, refusal := s.Next([]byte(c.message)); refusal == nil || refusal.Code != protocol.SASLAuthenticationFailed || refusal.Message != c.want || !errors.Is(s.Err(), ErrRefused) {
			t.Error(refusal, s.Err())
		}
	}
	s := newSession(t, &clock, 0)
	if code := s.Begin("GSSAPI", false); code != protocol.UnsupportedSASLMechanism || !errors.Is(s.Err(), ErrRefused) {
		t.Error(code, s.Err())
	}
	s = newSession(t, &clock, 0)
	if _, _, refusal := s.Next(nil); refusal == nil || !errors.Is(s.Err(), ErrRefused) {
		t.Error(refusal, s.Err())
	}
}

// TestSessionsEnd covers KIP-368: a client reauthenticates before its session expires, as the same
// user and with the same mechanism.
func TestSessionsEnd(t *testing.T) {
	clock := time.Unix(1e9, 0)
	fetch := int16(1)
	login := func(s *Session, mechanism, message string) (time.Duration, *protocol.Error) {
		if code := s.Begin(mechanism, false); code != protocol.None {
			t.Fatal(code)
		}
		if err := s.Admit(fetch); !errors.Is(err, ErrNotLoggedIn) {
			t.Errorf("a request within a login: %v", err)
		}
		_, lifetime, refusal := s.Next([]byte(message))
		return lifetime, refusal
	}
	s := newSession(t, &clock, time.Minute)
	for range 3 {
		if lifetime, refusal := login(s, sasl.Plain, "\x00alice\x00a"); lifetime != time.Minute || refusal != nil {
			t.Error(lifetime, refusal)
		}
		if clock = clock.Add(time.Minute - 1); s.Admit(fetch) != nil {
			t.Error(s.Admit(fetch))
		}
		if clock = clock.Add(1); !errors.Is(s.Admit(fetch), ErrExpired) || s.Admit(protocol.KeySaslHandshake) != nil {
			t.Error(s.Admit(fetch), s.Admit(protocol.KeySaslHandshake))
		}
	}
	if _, refusal := login(s, sasl.Plain, "\x00bob\x00b"); refusal == nil || refusal.Message != "Cannot change principals during re-authentication from User.alice: User.bob" {
		t.Error(refusal)
	}
	s = newSession(t, &clock, time.Minute)
	login(s, sasl.Plain, "\x00alice\x00a")
	want := "SASL mechanism 'SCRAM-SHA-256' requested by client is not supported for re-authentication of mechanism 'PLAIN'"
	if _, refusal := login(s, sasl.ScramSHA256, "n,,n=alice,r=x"); refusal == nil || refusal.Message != want {
		t.Error(refusal)
	}
}

// An authenticated client may send large frames, but its reauthentication messages must be small.
func TestReauthenticationBoundsMessages(t *testing.T) {
	clock := time.Unix(1e9, 0)
	s := newSession(t, &clock, time.Minute)
	s.Begin(sasl.Plain, false)
	if _, _, refusal := s.Next([]byte("\x00alice\x00a")); refusal != nil {
		t.Fatal(refusal)
	}
	s.Begin(sasl.Plain, false)
	message := make([]byte, 1<<20)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, _, refusal := s.Next(message)
	runtime.ReadMemStats(&after)
	if refusal == nil || !strings.Contains(refusal.Message, "sasl.server.max.receive.size") || !errors.Is(s.Err(), ErrRefused) {
		t.Error(refusal, s.Err())
	}
	if n := after.TotalAlloc - before.TotalAlloc; n > uint64(len(message)) {
		t.Errorf("a message of %d bytes took %d", len(message), n)
	}
}

// ticket is an exchange that accepts alice until a time, as Kerberos and OAuth do.
type ticket time.Time

func (end ticket) Next([]byte) ([]byte, *sasl.Identity, error) {
	return nil, &sasl.Identity{User: "alice", Expires: time.Time(end)}, nil
}

func TestRenewedTicketKeepsItsSession(t *testing.T) {
	clock, fetch := time.Unix(1e9, 0), int16(1)
	s := newSession(t, &clock, 0)
	s.listener.mechanisms[0].begin = func() sasl.Exchange { return ticket(clock.Add(time.Hour)) }
	for range 3 {
		s.Begin(sasl.Plain, false)
		_, lifetime, _ := s.Next(nil)
		if clock = clock.Add(50 * time.Minute); lifetime != time.Hour || s.Admit(fetch) != nil {
			t.Fatal(lifetime, s.Admit(fetch))
		}
	}
}
