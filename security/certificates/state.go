package certificates

import (
	"cmp"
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
	// Invalid has sentences on the Required certificates that are not valid now, and on a lost trust store. Expiring has them on
	// the other Expiries that are due.
	Invalid, Expiring []string
	// NeedsPrevious means that without Options.Previous, a restart would fail or lose revocations.
	NeedsPrevious bool
}

// State returns the state as of the last Refresh, which the caller must not change. It does not block.
func (s *Store) State() *State { return s.state.Load() }

// updateState sets the result of State. The caller holds s.mu.
func (s *Store) updateState() {
	c, lists := s.current.Load(), *s.revoked.Load()
	state := &State{Expiries: append(c.expiries(s.options.Uses, s.options.Clock.Now()), lists.expiries(c.all())...)}
	s.judgeExpiries(state)
	warn := func(text string) { state.Warnings = append(state.Warnings, s.options.Name+" "+text) }
	unapplied := c.cfg.Trust.Lost
	if s.wanted != nil {
		unapplied = s.wantedErr.Error()
	}
	if s.trustLost.Load() && c.cfg.ClientAuth != "none" {
		state.Invalid = append(state.Invalid, s.options.Name+" "+refusesClients+": "+unapplied)
	} else if unapplied != "" {
		warn("cannot apply its dynamic settings: " + unapplied)
	}
	if s.refused != nil {
		warn("keeps its previous files, and a restart may fail: " + s.refused.Error())
	}
	cas := c.all()
	if ca := s.clientCA.Load(); ca != nil {
		cas = append(cas, ca)
	}
	if err := cmp.Or(s.revokedErr, s.incomplete); err != nil {
		state.NeedsPrevious = true
		warn(fmt.Sprintf("keeps earlier revocations: %v; correct the file, or to forget them, "+
			"delete %s in the metadata directory while the node is stopped", err, SavedRevocationsFile))
	} else if len(lists) > 0 && c.cfg.ClientAuth != "none" && !slices.ContainsFunc(cas, lists.covers) {
		warn("may accept revoked certificates: " + revocationsKey + " has no complete list from a trusted CA, or from any client's CA")
	}
	s.state.Store(state)
}
