package certificates

import (
	"crypto/x509"
	"errors"
	"testing"
	"time"

	"kserver/internal/clock"
	"kserver/security/certificates/certificatestest"
)

// Each of two open connections lapses when its own certificate expires, and nothing is checked in between.
func TestExpiredClientsAreChecked(t *testing.T) {
	ca, now, rechecks := certificatestest.New(t, "ours"), clock.NewManual(time.Now()), 0
	store := func(options Options, life time.Duration) *Store {
		pair := ca.Issue(t, "node", func(c *x509.Certificate) { c.NotAfter = now.Now().Add(life) }, "host")
		return open(t, options, settings{
			"keystore.type", "PEM", "keystore.key", pair.Key, "keystore.certificate.chain", pair.Certificate,
			"truststore.type", "PEM", "truststore.certificates", ca.Certificate, "client.auth", "required",
		})
	}
	server := store(Options{Clock: now, Revoked: func() { rechecks++ }}, time.Hour)
	first := connect(t, server.Server(), store(Options{}, time.Minute).Client("host"))
	second := connect(t, server.Server(), store(Options{}, 3*time.Minute).Client("host"))
	for i, want := range []struct {
		rechecks      int
		first, second bool // have lapsed
	}{{0, false, false}, {1, true, false}, {1, true, false}, {2, true, true}} {
		server.Refresh()
		a, b := server.CheckRevoked(&first), server.CheckRevoked(&second)
		if rechecks != want.rechecks || errors.Is(a, ErrLapsed) != want.first || errors.Is(b, ErrLapsed) != want.second {
			t.Errorf("step %d: %d rechecks, %v, %v", i, rechecks, a, b)
		}
		now.Advance(70 * time.Second)
	}
}

// A CA's certificate may be renewed with the same name and key. Its clients are then still trusted, also after the old one has expired.
func TestRewrittenTrustStoreKeepsItsClients(t *testing.T) {
	now, dir := clock.NewManual(time.Now()), t.TempDir()
	ca := new(certificatestest.Authority).Sub(t, "ours", now.Now().Add(time.Hour))
	pair, trust := ca.Issue(t, "node", nil, "host"), certificatestest.File(t, dir, "ca", ca.Certificate)
	server := open(t, Options{Clock: now}, settings{
		"keystore.type", "PEM", "keystore.key", pair.Key, "keystore.certificate.chain", pair.Certificate,
		"truststore.type", "PEM", "truststore.location", trust, "client.auth", "required",
	})
	client := connect(t, server.Server(), server.Client("host"))
	for i, step := range []struct {
		trusted string
		later   time.Duration
		lapsed  bool
	}{
		{trusted: ca.Certificate + "\n"},
		{trusted: ""}, // it is being written
		{trusted: ca.Certify(t, ca, now.Now().Add(3*time.Hour)), later: 2 * time.Hour},
		{trusted: certificatestest.New(t, "ours").Certificate, lapsed: true}, // the same name, but another key
	} {
		certificatestest.File(t, dir, "ca", step.trusted)
		server.Refresh()
		now.Advance(step.later)
		if err := server.CheckRevoked(&client); (err != nil) != step.lapsed {
			t.Errorf("step %d: %v", i, err)
		}
	}
}
