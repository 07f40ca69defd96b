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
			now.Advance(c.left * []time.Duration{80, 17, 10}[step] / 100) // an automatic renewal may still come at 80 %
			s.Refresh()
			got := fmt.Sprint(s.State().Invalid, s.State().Expiring)
			if !strings.Contains(got, want) || len(s.State().Invalid) != step/2*c.invalid {
				t.Errorf("%s, want %s", got, want)
			}
		}
	}
}

func TestExpiredCAInTheServedChain(t *testing.T) {
	past, future := time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
	root, other := certificatestest.New(t, "Root"), certificatestest.New(t, "Other")
	sub, cross := root.Sub(t, "Sub", past), other.Certify(t, root, past)
	renewed := root.Certify(t, sub, future)
	for name, c := range map[string]struct {
		issuer       *certificatestest.Authority
		chain, trust string
		invalid      int
	}{
		"old root":               {root, root.Certify(t, root, past), "", 0},
		"cross":                  {sub, renewed + cross, "", 0},
		"intermediate":           {sub, sub.Certificate, "", 1},
		"cross and its root":     {sub, renewed + cross + other.Certificate, "", 0},
		"cross, both trusted":    {root, cross, root.Certificate + other.Certificate, 0},
		"intermediate and root":  {sub, sub.Certificate + root.Certificate, "", 1},
		"renewed but not served": {sub, sub.Certificate, root.Certificate + renewed, 1},
	} {
		own := c.issuer.Issue(t, "broker", nil)
		own.Certificate += c.chain
		state := open(t, Options{Uses: Uses{Server: true}}, append(trusting(own, root), "truststore.certificates", c.trust)).State()
		if len(state.Invalid) != c.invalid || len(state.Expiring) != 1-c.invalid {
			t.Errorf("%s: problems %q, warnings %q", name, state.Invalid, state.Expiring)
		}
	}
}
