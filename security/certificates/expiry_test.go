package certificates

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kserver/internal/clock"
	"kserver/security/certificates/certificatestest"
)

func TestExpiry(t *testing.T) {
	const day = 24 * time.Hour
	end := time.Now().Add(30 * day)
	root, brief := certificatestest.New(t, "Root"), new(certificatestest.Authority).Sub(t, "Brief", end)
	sub := root.Sub(t, "Sub", end)
	own, chained := root.Issue(t, "broker", nil), sub.Issue(t, "broker", nil)
	chained.Certificate += sub.Certificate
	list := certificatestest.File(t, t.TempDir(), "crl", root.Revoke(t))
	for _, c := range []struct {
		settings settings
		left     time.Duration
		what     string
		invalid  int
	}{
		{trusting(chained, root), 30 * day, "certificate of CN=Sub", 1},
		{trusting(brief.Issue(t, "broker", nil), brief), 30 * day, "certificate of CN=Brief", 1},
		{append(trusting(own, brief), "client.auth", "required"), 30 * day, "certificate of CN=Brief", 1},
		{append(trusting(own, root), "truststore.certificates", root.Certificate+brief.Certificate), 30 * day, "CN=Brief", 0},
		{append(trusting(own, root), "crl.location", list), time.Hour, "revocation list of CN=Root", 0},
	} {
		now := clock.NewManual(time.Now())
		s := open(t, Options{Clock: now, Uses: Uses{Server: true}}, c.settings)
		for step, want := range []string{"[] []", c.what + ",O=Example expires soon", c.what + ",O=Example has expired"} {
			now.Advance(c.left * 2 / 5)
			s.Refresh()
			got := fmt.Sprint(s.State().Invalid, s.State().Expiring)
			if !strings.Contains(got, want) || len(s.State().Invalid) != step/2*c.invalid {
				t.Errorf("%s, want %s", got, want)
			}
		}
	}
}
