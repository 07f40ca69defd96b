package certificates

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math"
	"slices"
)

// A handshake judges a client once. CheckRevoked judges it again, and Options.Revoked says when that may give another result.

// ErrLapsed means that the certificate of an open connection has expired, or that its CA has left the trust store.
var ErrLapsed = errors.New("the certificate has expired, or its CA is not trusted any more")

// refusesClients describes a listener with trustLost.
const refusesClients = "refuses all client certificates, because it cannot apply its dynamic settings"

// CheckRevoked returns an error that wraps ErrRevoked or ErrLapsed if the client of an open connection would be refused now.
// s and state may be nil.
func (s *Store) CheckRevoked(state *tls.ConnectionState) error {
	if s == nil || state == nil || len(state.VerifiedChains) == 0 {
		return nil
	}
	trusted, now := s.current.Load().trusted, s.options.Clock.Now()
	valid := slices.DeleteFunc(slices.Clone(state.VerifiedChains), func(chain []*x509.Certificate) bool {
		end := slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }).NotAfter
		if now.After(end) || !slices.ContainsFunc(trusted, chain[len(chain)-1].Equal) {
			return true
		}
		s.recheckAfter(end.Unix())
		return false
	})
	if len(valid) == 0 || s.trustLost.Load() {
		return fmt.Errorf("%w: %s", ErrLapsed, Name(state.VerifiedChains[0][0].RawSubject))
	}
	return s.revoked.Load().check(valid)
}

// recheckAfter makes the first Refresh after a Unix time call Options.Revoked.
func (s *Store) recheckAfter(unix int64) {
	for due := s.recheck.Load(); unix < due && !s.recheck.CompareAndSwap(due, unix); {
		due = s.recheck.Load()
	}
}

// takeRecheck reports whether a time of recheckAfter has passed. It then forgets all, because CheckRevoked notes them again.
func (s *Store) takeRecheck() bool {
	if s.options.Clock.Now().Unix() <= s.recheck.Load() {
		return false
	}
	s.recheck.Store(math.MaxInt64)
	return true
}
