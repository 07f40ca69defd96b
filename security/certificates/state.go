package certificates

import (
	"crypto/x509"
	"fmt"
	"slices"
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

// State describes the files of a store.
type State struct {
	// Warnings has a sentence for each file that is missing or incomplete, or has changed and could not be used.
	Warnings []string
	Expiries []Expiry
	// Invalid has sentences on the Required certificates that are not valid now, and Expiring on the other Expiries that are due.
	Invalid, Expiring []string
}

// State returns the state as of the last Refresh, which the caller must not change. It does not block.
func (s *Store) State() *State { return s.state.Load() }

// updateState sets the result of State. The caller holds s.mu.
func (s *Store) updateState() {
	c := s.current.Load()
	state := &State{Expiries: append(c.expiries(s.options.Uses, s.options.Clock.Now()), s.listed.expiries(c.all())...)}
	s.judgeExpiries(state)
	warn := func(text string) { state.Warnings = append(state.Warnings, s.options.Name+" "+text) }
	if s.AcceptsPublicClients() {
		warn("has no trust store, so it accepts any publicly issued client certificate")
	}
	for _, err := range []error{s.refused, s.revokedErr} {
		if err != nil {
			warn("keeps its previous files, and a restart may fail: " + err.Error())
		}
	}
	if s.incomplete != nil {
		warn("keeps earlier revocations, but only until a restart: " + s.incomplete.Error())
	} else if s.listed != nil && c.cfg.ClientAuth != "none" && !slices.ContainsFunc(c.all(), s.listed.covers) {
		warn("may accept revoked certificates: " + revocationsKey + " has no complete list that a CA of its trust store has signed")
	}
	s.state.Store(state)
}
