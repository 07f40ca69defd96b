package certificates

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"time"
)

// noticeOf returns how long before its end a period of validity is reported: a twelfth of it, and at most two weeks. Automatic
// renewals come earlier: cert-manager leaves a third, Vault a sixth of a revocation list's period, and its agent a tenth.
func noticeOf(from, until time.Time) time.Duration { return min(14*24*time.Hour, until.Sub(from)/12) }

// Expiry is the period of validity of a certificate or a revocation list.
type Expiry struct {
	Kind    string // certificate (the store's own), ca or crl
	Subject string // of a list, its issuer
	// Required means that nobody can connect outside the period.
	Required    bool
	From, Until time.Time
	// Notice is how long before Until the renewal is overdue.
	Notice time.Duration
}

// expiries lists the certificates in use.
func (c *contents) expiries(u Uses, now time.Time) (out []Expiry) {
	add := func(kind string, of *x509.Certificate, required bool) {
		out = append(out, Expiry{kind, Name(of.RawSubject), required, of.NotBefore, of.NotAfter, noticeOf(of.NotBefore, of.NotAfter)})
	}
	path, shown := c.path(), u.Server || u.BetweenNodes && c.cfg.ClientAuth != "none"
	if c.own != nil {
		add("certificate", c.own.Leaf, shown)
	}
	for _, ca := range c.all() {
		renews := func(t *x509.Certificate) bool {
			return t.NotAfter.After(ca.NotAfter) && !t.NotBefore.After(ca.NotAfter) && bytes.Equal(t.RawSubject, ca.RawSubject) &&
				bytes.Equal(t.RawSubjectPublicKeyInfo, ca.RawSubjectPublicKeyInfo)
		}
		inPath, trusted := slices.Contains(path, ca), slices.Contains(c.trusted, ca)
		if !inPath && !trusted || c.own != nil && ca.Equal(c.own.Leaf) || trusted && slices.ContainsFunc(c.trusted, renews) {
			continue
		}
		last := trusted && !now.Before(ca.NotBefore) &&
			!slices.ContainsFunc(c.trusted, func(t *x509.Certificate) bool { return t.NotAfter.After(ca.NotAfter) })
		add("ca", ca, shown && inPath && c.needs(ca, now) || last && (u.BetweenNodes || u.Server && c.cfg.ClientAuth == "required"))
	}
	return out
}

// path returns the store's own certificate and its direct and indirect issuers in both stores, going by their names and key ids.
func (c *contents) path() (path []*x509.Certificate) {
	if c.own != nil {
		path = append(path, c.own.Leaf)
	}
	for i := 0; i < len(path); i++ {
		for _, ca := range c.all() {
			id := path[i].AuthorityKeyId
			if bytes.Equal(path[i].RawIssuer, ca.RawSubject) && (id == nil || bytes.Equal(id, ca.SubjectKeyId)) &&
				!slices.Contains(path, ca) {
				path = append(path, ca)
			}
		}
	}
	return path
}

// needs reports whether the store's own certificate depends on a CA of its path. It does not if it verifies while that CA is invalid,
// as with a cross-signed root. Clients have their own roots, but only the intermediates that are served.
func (c *contents) needs(ca *x509.Certificate, now time.Time) bool {
	if !now.Before(ca.NotBefore) && !now.After(ca.NotAfter) {
		now = ca.NotAfter.Add(time.Second)
	}
	chains, err := c.chains(c.own.Leaf, c.issuers, x509.ExtKeyUsageAny, now)
	if slices.Contains(c.trusted, ca) {
		return err != nil
	}
	return c.isIntermediate(ca) && !slices.ContainsFunc(chains, func(chain []*x509.Certificate) bool { return isRoot(chain[len(chain)-1]) })
}

// isIntermediate reports whether a CA of the key store is taken to be below the clients' root, as the issuer of the store's own
// certificate nearly always is. Any other may be an old edition or a cross-certificate of that root.
func (c *contents) isIntermediate(ca *x509.Certificate) bool {
	return !isRoot(ca) && (bytes.Equal(c.own.Leaf.RawIssuer, ca.RawSubject) ||
		c.verify(ca, c.issuers, x509.ExtKeyUsageAny, ca.NotAfter) == nil)
}

func isRoot(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, c.RawIssuer) }

// expiries lists the latest editions.
func (r revocations) expiries(cas []*x509.Certificate) (out []Expiry) {
	for _, issuer := range slices.Sorted(maps.Keys(r)) {
		for _, l := range r[issuer] {
			if !l.next.IsZero() && !slices.ContainsFunc(r[issuer], func(later *revocationList) bool { return later.follows(l, cas) }) {
				out = append(out, Expiry{Kind: "crl", Subject: Name(l.issuer), From: l.issued, Until: l.next, Notice: noticeOf(l.issued, l.next)})
			}
		}
	}
	return out
}

// judgeExpiries sorts state.Expiries, and describes and logs those that are due. A bundle of public CAs may have many, so only the
// first of a kind gets a sentence. The caller holds s.mu.
func (s *Store) judgeExpiries(state *State) {
	slices.SortStableFunc(state.Expiries, func(a, b Expiry) int { return a.Until.Compare(b.Until) })
	now, described := s.options.Clock.Now(), make(map[string]bool)
	for _, e := range state.Expiries {
		noun, verdict, at, invalid := "certificate", "has expired", e.Until, e.Required
		switch {
		case now.After(e.Until):
		case now.Before(e.From):
			verdict, at = "is not valid yet", e.From
		case e.Until.Sub(now) < e.Notice:
			verdict, invalid = "expires soon", false
		default:
			continue
		}
		if e.Kind == "crl" {
			noun = "revocation list"
		}
		text := fmt.Sprintf("%s: the %s of %s %s (%s)", s.options.Name, noun, e.Subject, verdict, at.Format(time.RFC3339))
		if !s.warned[text] {
			s.options.Logger.Warn("a "+noun+" "+verdict, "for", s.options.Name, "certificate", e.Subject,
				"from", e.From.Format(time.RFC3339), "until", e.Until.Format(time.RFC3339))
		}
		kind := fmt.Sprint(e.Kind, verdict, e.Required)
		switch {
		case described[kind]:
		case invalid:
			state.Invalid = append(state.Invalid, text)
		default:
			state.Expiring = append(state.Expiring, text)
		}
		s.warned[text], described[kind] = true, true
	}
}
