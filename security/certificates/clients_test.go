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
