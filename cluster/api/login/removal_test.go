package login

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/security/sasl"
)

// A SCRAM login is undecided if a removal overtakes it, or if it fails on a node that may lack the newest password.
func TestUndecidedPasswords(t *testing.T) {
	for _, c := range []struct {
		password    string
		removed     []string // one after the other, between the two messages
		stale, node bool
		want        error
	}{
		{password: "a", stale: true},
		{password: "a", removed: []string{"bob"}},
		{password: "a", removed: []string{"alice"}, want: ErrUndecided},
		{password: "a", removed: []string{"alice", "bob"}, want: ErrUndecided},
		{password: "new", want: ErrRefused},
		{password: "new", stale: true, want: ErrUndecided},
		{password: "new", stale: true, node: true, want: ErrRefused},
	} {
		logins := newLogins(t, Config{
			Security:     map[string]configs.Security{"A": {SASL: &configs.SASL{Mechanisms: []configs.Mechanism{{Name: sasl.ScramSHA256}}}}},
			Image:        func() *metadata.MetadataImage { return metadata.NewImage("c") },
			Current:      func() bool { return !c.stale },
			InitialUsers: HashOnce([]configs.ScramUser{{Name: "alice", Mechanism: sasl.SHA256, Password: "a", Iterations: sasl.MinIterations}}),
		})
		s := logins.Session("A")
		s.IsNode = c.node
		s.Begin(sasl.ScramSHA256, false)
		client, message, _ := scram.Auth{User: "alice", Pass: c.password}.AsSha256Mechanism().Authenticate(t.Context(), "")
		challenge, _, _ := s.Next(message)
		for offset, user := range c.removed {
			image := metadata.NewImage("c")
			image.Version = int64(offset)
			logins.Remove([]metadata.Login{{Name: user}}, image)
		}
		_, message, _ = client.Challenge(challenge)
		if _, _, refusal := s.Next(message); !errors.Is(s.Err(), c.want) || s.Done() != (c.want == nil) {
			t.Errorf("%+v: %v, %v", c, refusal, s.Err())
		}
	}
}

// A starting controller checks logins against its own log, and then publishes all changes in that log at once.
func TestReplayedChangeEndsOnlyOlderPasswords(t *testing.T) {
	d := metadata.NewDelta(metadata.NewImage("c"))
	image := d.Next
	logins := newLogins(t, Config{
		Security: map[string]configs.Security{"A": {SASL: &configs.SASL{Mechanisms: []configs.Mechanism{{Name: sasl.ScramSHA256}}}}},
		Image:    func() *metadata.MetadataImage { return image },
	})
	var sessions []*Session
	for _, password := range []string{"old", "new"} {
		user := configs.ScramUser{Name: "alice", Mechanism: sasl.SHA256, Password: password, Iterations: sasl.MinIterations}
		record := &metadata.UserScramCredentialRecord{ScramCredential: HashOnce([]configs.ScramUser{user})()[0]}
		if err := d.ApplyAll([]metadata.Record{record, metadata.NoOpRecord{}}); err != nil {
			t.Fatal(err)
		}
		s := logins.Session("A")
		s.Begin(sasl.ScramSHA256, false)
		client, message, _ := scram.Auth{User: "alice", Pass: password}.AsSha256Mechanism().Authenticate(t.Context(), "")
		challenge, _, _ := s.Next(message)
		_, message, _ = client.Challenge(challenge)
		if s.Next(message); !s.Done() {
			t.Fatal(s.Err())
		}
		sessions = append(sessions, s)
	}
	if err := d.ApplyAll([]metadata.Record{metadata.NoOpRecord{}}); err != nil {
		t.Fatal(err)
	}
	if r := logins.Remove(d.RemovedLogins(), d.Image()); !r.Ends(sessions[0]) || r.Ends(sessions[1]) {
		t.Errorf("the old password ends: %t; the new one: %t", r.Ends(sessions[0]), r.Ends(sessions[1]))
	}
}
