package certificates

import (
	"crypto/x509"
	"fmt"
	"time"
)

// Lockout returns why other nodes would refuse this node's certificate on a new connection, or nil. It assumes that they have the same
// revocation lists. They may have other trust stores, so only the dates and those lists count.
func (s *Store) Lockout() error {
	c, now := s.current.Load(), s.options.Clock.Now()
	if u := s.options.Uses; c.own == nil || !u.BetweenNodes || !u.Server && c.cfg.ClientAuth == "none" {
		return nil
	}
	if leaf := c.own.Leaf; now.After(leaf.NotAfter) {
		return fmt.Errorf("its certificate expired at %s", leaf.NotAfter.Format(time.RFC3339))
	}
	return s.revoked.Load().check([][]*x509.Certificate{{c.own.Leaf}})
}

// Warnings returns a sentence for each file that is missing, outdated, or has changed and could not be used. It does not block.
func (s *Store) Warnings() []string { return *s.warnings.Load() }

// updateWarnings sets the result of Warnings, and logs those about the validity of certificates. The caller holds s.mu.
func (s *Store) updateWarnings() {
	s.warnAboutValidity()
	var out []string
	if s.AcceptsPublicClients() {
		out = append(out, s.options.Name+" has no trust store, so it accepts any publicly issued client certificate")
	}
	for _, err := range []error{s.refused, s.revokedErr} {
		if err != nil {
			out = append(out, fmt.Sprintf("%s keeps its previous files, and a restart may fail: %v", s.options.Name, err))
		}
	}
	for _, issuer := range s.revoked.Load().outdated(s.options.Clock.Now()) {
		out = append(out, fmt.Sprintf("%s has an outdated revocation list of %s", s.options.Name, issuer))
	}
	s.warnings.Store(&out)
}
