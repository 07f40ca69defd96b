package certificates

import (
	"crypto/x509"
	"os"
	"slices"
)

// Resume is Configure for the dynamic settings that a starting node had when it stopped. It ignores them if the node has missed
// a step in a change of CA, and its files are ahead. Otherwise it would trust the old CA, or could never join again.
func (s *Store) Resume(cfg *Config) error {
	if s.isAheadOf(cfg) {
		s.options.Logger.Warn("the files have a later CA than the stored dynamic settings: using them until this node has the metadata",
			"for", s.options.Name)
		return nil
	}
	return s.Configure(cfg)
}

// isAheadOf reports whether the stores in use have given up an older CA of cfg, or have moved to a newer one. A stale file may
// be renewed from the old CA, so the age of the node's own certificate does not show that.
func (s *Store) isAheadOf(cfg *Config) bool {
	c := s.current.Load()
	if c.own == nil || len(c.trusted) == 0 || cfg.checkRegular() != nil || cfg.Keys.StandIn || writtenBefore(c.cfg.Trust, cfg.Trust) {
		return false
	}
	stored, err := s.read(cfg)
	if err != nil || stored.own == nil || len(stored.trusted) == 0 || stored.own.Leaf.NotBefore.After(c.own.Leaf.NotBefore) {
		return false
	}
	if c.checkPeers(stored, s.options.Uses, s.options.Clock.Now()) != nil {
		return newest(c.trusted).NotBefore.After(newest(stored.trusted).NotBefore)
	}
	return len(c.trusted) < len(stored.trusted) && stored.trustsAll(c.trusted...) && c.trustsAll(newest(stored.trusted))
}

// writtenBefore reports whether both trust stores are files, and a is the older. A cluster may move to a CA that is older than its own.
func writtenBefore(a, b Trust) bool {
	first, errA := os.Stat(a.Location)
	second, errB := os.Stat(b.Location)
	return errA == nil && errB == nil && first.ModTime().Before(second.ModTime())
}

func (c *contents) trustsAll(authorities ...*x509.Certificate) bool {
	return !slices.ContainsFunc(authorities, func(ca *x509.Certificate) bool { return !slices.ContainsFunc(c.trusted, ca.Equal) })
}

func newest(authorities []*x509.Certificate) *x509.Certificate {
	return slices.MaxFunc(authorities, func(a, b *x509.Certificate) int { return a.NotBefore.Compare(b.NotBefore) })
}
