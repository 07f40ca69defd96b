package certificates

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"
)

const revocationsKey = "ssl.crl.location"

// ErrRevoked means that a certificate or one of its issuers is on a revocation list.
var ErrRevoked = errors.New("the certificate is revoked")

// revocations holds the certificate revocation lists (CRLs) of one file, by the name of their issuer. The file is trusted like the
// trust store, and can only lock clients out, so its signatures are not verified. A list that is out of date still applies.
type revocations map[string][]revocationList

type revocationList struct {
	keyID   []byte // tells CAs with the same name apart; may be nil
	serials map[string]bool
	next    time.Time // when the next list is due; may be zero
}

// encodedList is a CRL (RFC 5280, section 5.1). crypto/x509 cannot parse version 1, which OpenSSL writes by default.
type encodedList struct {
	Content struct {
		Version    int `asn1:"optional"`
		Algorithm  pkix.AlgorithmIdentifier
		Issuer     asn1.RawValue
		ThisUpdate time.Time
		NextUpdate time.Time                 `asn1:"optional"`
		Revoked    []pkix.RevokedCertificate `asn1:"optional"`
		Extensions []pkix.Extension          `asn1:"tag:0,optional,explicit"`
	}
}

var oidAuthorityKeyID = asn1.ObjectIdentifier{2, 5, 29, 35}

// readRevocations reads a file with lists in PEM or DER format.
func readRevocations(path string) (revocations, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	der, err := load(path, "")
	if err != nil {
		return nil, err
	}
	if text, blocks := der, bytes.Count(der, []byte("-----BEGIN")); blocks > 0 {
		for der, text = nil, bytes.ReplaceAll(text, []byte("\ufeff"), nil); blocks > 0; blocks-- {
			var block *pem.Block
			if block, text = pem.Decode(text); block == nil {
				return nil, fmt.Errorf("%s has a damaged PEM block", path)
			}
			if block.Type == "X509 CRL" {
				der = append(der, block.Bytes...)
			}
		}
	}
	all := make(revocations)
	for len(der) > 0 || len(all) == 0 {
		var list encodedList
		if der, err = asn1.Unmarshal(der, &list); err != nil {
			return nil, fmt.Errorf("%s is not a certificate revocation list in PEM or DER format", path)
		}
		if err := all.add(&list); err != nil {
			return nil, fmt.Errorf("%s %w", path, err)
		}
	}
	return all, nil
}

func (r revocations) add(encoded *encodedList) error {
	c := &encoded.Content
	issuer, list := issuerKey(c.Issuer.FullBytes), revocationList{serials: make(map[string]bool, len(c.Revoked)), next: c.NextUpdate}
	for _, e := range c.Extensions {
		var authority struct {
			KeyID []byte `asn1:"optional,tag:0"`
		}
		if _, err := asn1.Unmarshal(e.Value, &authority); err == nil && e.Id.Equal(oidAuthorityKeyID) {
			list.keyID = authority.KeyID
		}
	}
	for _, entry := range c.Revoked {
		if slices.ContainsFunc(entry.Extensions, func(e pkix.Extension) bool { return e.Critical }) {
			return errors.New("has an entry with a critical extension: indirect lists are not supported")
		}
		list.serials[entry.SerialNumber.Text(16)] = true
	}
	r[issuer] = append(r[issuer], list)
	return nil
}

func issuerKey(name []byte) string { return strings.ToLower(Name(name)) }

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
	return len(r) > 0 && slices.ContainsFunc(r[issuerKey(c.RawIssuer)], func(l revocationList) bool {
		return l.serials[c.SerialNumber.Text(16)] && (l.keyID == nil || c.AuthorityKeyId == nil || bytes.Equal(l.keyID, c.AuthorityKeyId))
	})
}

// outdated returns the issuers whose next list is overdue.
func (r revocations) outdated(now time.Time) (issuers []string) {
	for _, issuer := range slices.Sorted(maps.Keys(r)) {
		if !slices.ContainsFunc(r[issuer], func(l revocationList) bool { return l.next.IsZero() || now.Before(l.next) }) {
			issuers = append(issuers, issuer)
		}
	}
	return issuers
}

// CheckRevoked returns an error that wraps ErrRevoked if the client of an open connection would be refused by the current revocation
// lists. s and state may be nil.
func (s *Store) CheckRevoked(state *tls.ConnectionState) error {
	if s == nil || state == nil {
		return nil
	}
	return s.revoked.Load().check(state.VerifiedChains)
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
	s.revoked.Store(&lists)
	return true
}
