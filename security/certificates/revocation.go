package certificates

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"
)

const revocationsKey = "ssl.crl.location"

// SavedRevocationsFile is the file in which a node keeps Store.Revocations, beside its metadata log.
const SavedRevocationsFile = "kserver-revocations"

// ErrRevoked means that a certificate or one of its issuers is on a revocation list.
var ErrRevoked = errors.New("the certificate is revoked")

// revocations holds revocation lists by their issuerKey. The name of its issuer and its serial number identify a certificate, whichever
// key the CA has used (RFC 5280, section 4.1.2.2). The file is trusted like the trust store, so any list in it can revoke, even one that
// is out of date or has an unknown signer. Only a later edition of the same list can withdraw a revocation.
type revocations map[string][]*revocationList

// readRevocations reads a file with lists in PEM or DER format.
func readRevocations(path string) (revocations, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	data, err := load(path, "")
	if err != nil {
		return nil, err
	}
	lists, err := parseLists(data)
	if err != nil {
		return nil, fmt.Errorf("%s %w", path, err)
	}
	return byIssuer(lists), nil
}

func byIssuer(lists []*revocationList) revocations {
	all := make(revocations)
	for _, l := range lists {
		all[issuerKey(l.issuer)] = append(all[issuerKey(l.issuer)], l)
	}
	return all
}

// checkComplete returns an error if a list shows that more certificates may be revoked than r knows.
func (r revocations) checkComplete() error {
	for _, issuer := range slices.Sorted(maps.Keys(r)) {
		for _, l := range r[issuer] {
			if l.unknown != "" {
				return settingErrorf(revocationsKey, "has a list of %s with the unsupported extension %s", Name(l.issuer), l.unknown)
			}
			if l.base != nil && !slices.ContainsFunc(r[issuer], l.extends) {
				return settingErrorf(revocationsKey, "has a delta list of %s without its complete list, number %d", Name(l.issuer), l.base)
			}
		}
	}
	return nil
}

// keeping returns r and the previous lists whose revocations r lacks but has not withdrawn. The error names such a list.
// If neither a key id nor a signature shows that a later edition has the same key, it withdraws nothing, and is no error.
func (r revocations) keeping(previous revocations, cas []*x509.Certificate) (all revocations, err error) {
	all, complete := maps.Clone(r), r.checkComplete() == nil
	for issuer, lists := range previous {
		for _, old := range lists {
			followed := complete && slices.ContainsFunc(r[issuer], func(l *revocationList) bool { return l.follows(old, cas) })
			if followed && (old.scope[0] != "" || slices.ContainsFunc(cas, old.signedBy)) {
				continue
			}
			for serial := range old.serials {
				if all.lists(issuer, serial) {
					continue
				}
				if all[issuer] = append(all[issuer], old); !followed {
					err = settingErrorf(revocationsKey, "lacks the list of %s from %s, or a later one",
						Name(old.issuer), old.issued.Format(time.RFC3339))
				}
			}
		}
	}
	return all, err
}

// covers reports whether a CA has signed a list for all its clients.
func (r revocations) covers(ca *x509.Certificate) bool {
	return slices.ContainsFunc(r[issuerKey(ca.RawSubject)], func(l *revocationList) bool { return !l.partial && l.signedBy(ca) })
}

// check returns ErrRevoked if each of the chains has a revoked certificate.
func (r revocations) check(chains [][]*x509.Certificate) (err error) {
	for _, chain := range chains {
		at := slices.IndexFunc(chain, r.has)
		if at < 0 {
			return nil
		}
		err = fmt.Errorf("%w: %s, serial number %X", ErrRevoked, Name(chain[at].RawSubject), chain[at].SerialNumber)
		err = &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return err
}

func (r revocations) has(c *x509.Certificate) bool {
	return len(r) > 0 && r.lists(issuerKey(c.RawIssuer), c.SerialNumber.Text(16))
}

func (r revocations) lists(issuer, serial string) bool {
	return slices.ContainsFunc(r[issuer], func(l *revocationList) bool { return l.serials[serial] })
}

// checkClient is revocations.check for a new client. It also notes a CA that has a list, which only the clients may know.
func (s *Store) checkClient(chains [][]*x509.Certificate) error {
	if len(chains) > 0 && s.trustLost.Load() {
		return errors.New("this listener " + refusesClients)
	}
	r := *s.revoked.Load()
	for _, chain := range chains {
		if len(r) > 0 && len(chain) > 2 && r[issuerKey(chain[1].RawSubject)] != nil {
			s.clientCA.Store(chain[1])
		}
	}
	return r.check(chains)
}

// Revocations returns the lists in force in DER format, for Options.Previous. It does not block.
func (s *Store) Revocations() (der []byte) {
	r := *s.revoked.Load()
	for _, issuer := range slices.Sorted(maps.Keys(r)) {
		for _, l := range r[issuer] {
			der = append(der, l.der...)
		}
	}
	return der
}

// openRevocations loads the first lists. With previous ones, it continues like a running store.
func (s *Store) openRevocations(path string) (err error) {
	var previous []*revocationList
	if path != "" && len(s.options.Previous) > 0 {
		if previous, err = parseLists(s.options.Previous); err != nil {
			return settingErrorf(revocationsKey, "has a copy in %s that %v", SavedRevocationsFile, err)
		}
	}
	s.revoked.Store(new(byIssuer(previous)))
	if s.loadRevocations(path); previous != nil {
		return nil
	}
	return cmp.Or(s.revokedErr, s.incomplete)
}

// loadRevocations reads the lists if their file has changed, or could not be read last time. It does not depend on the other files,
// so that a bad key store cannot delay a revocation. The caller holds s.mu.
func (s *Store) loadRevocations(path string) (loaded bool) {
	state := statFiles(path)
	changed := !same(state, s.revokedFile)
	if path == "" || !changed && s.revokedErr == nil {
		return false
	}
	s.revokedFile, s.revokedErr = state, nil
	lists, err := readRevocations(path)
	if err != nil {
		if s.revokedErr = settingErrorf(revocationsKey, "cannot be used: %v", err); changed && len(*s.revoked.Load()) > 0 {
			s.options.Logger.Warn("cannot reload the revocation lists: keeping the previous ones", "for", s.options.Name, "err", err)
		}
		return false
	}
	all, lost := lists.keeping(*s.revoked.Load(), s.current.Load().all())
	s.revoked.Store(&all)
	if s.incomplete = cmp.Or(lists.checkComplete(), lost); s.incomplete != nil {
		s.options.Logger.Warn("the revocation lists are incomplete: keeping earlier ones", "for", s.options.Name, "err", s.incomplete)
	}
	return true
}
