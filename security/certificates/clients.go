package certificates

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"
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
		end := validUntil(chain, trusted)
		if now.After(end) {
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

// validUntil returns when a verified chain expires, or the zero time if its CA is not trusted. A CA is its name and key, so its
// certificate may have been renewed.
func validUntil(chain, trusted []*x509.Certificate) (end time.Time) {
	root := chain[len(chain)-1]
	for _, t := range trusted {
		sameCA := bytes.Equal(t.RawSubject, root.RawSubject) && bytes.Equal(t.RawSubjectPublicKeyInfo, root.RawSubjectPublicKeyInfo)
		if sameCA && t.NotAfter.After(end) {
			end = t.NotAfter
		}
	}
	for _, c := range chain[:len(chain)-1] {
		if c.NotAfter.Before(end) {
			end = c.NotAfter
		}
	}
	return end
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
