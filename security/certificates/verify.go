package certificates

import (
	"cmp"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"
)

// chain orders the certificates: the key's certificate, then its issuer, and so on. It drops the
// others.
func chain(key crypto.PrivateKey, certificates []*x509.Certificate) (*tls.Certificate, error) {
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("a private key of type %T cannot sign", key)
	}
	public, ok := signer.Public().(interface{ Equal(crypto.PublicKey) bool })
	if !ok {
		return nil, fmt.Errorf("a public key of type %T cannot be compared", signer.Public())
	}
	at := slices.IndexFunc(certificates, func(c *x509.Certificate) bool { return public.Equal(c.PublicKey) })
	if at < 0 {
		return nil, errors.New("no certificate belongs to the private key")
	}
	out := &tls.Certificate{PrivateKey: key, Leaf: certificates[at]}
	left := slices.Clone(certificates)
	for last := certificates[at]; ; last = left[at] {
		out.Certificate = append(out.Certificate, last.Raw)
		left = slices.DeleteFunc(left, last.Equal)
		if at = slices.IndexFunc(left, func(c *x509.Certificate) bool { return last.CheckSignatureFrom(c) == nil }); at < 0 {
			return out, nil
		}
	}
}

// verifyServer verifies the certificates that a server presents.
func (c *contents) verifyServer(host string, shown []*x509.Certificate, revoked revocations, now time.Time) error {
	if len(shown) == 0 {
		return errors.New("the server presented no certificate")
	}
	leaf := shown[0]
	chains, err := c.chains(leaf, shown[1:], x509.ExtKeyUsageServerAuth, now)
	if err := cmp.Or(err, revoked.check(chains)); err != nil {
		return err
	}
	if !c.cfg.CheckHost {
		return nil
	}
	return verifyHost(leaf, host)
}

// verifyHost follows Java: if the certificate has no DNS alternative name, the common name is used.
func verifyHost(leaf *x509.Certificate, host string) error {
	if len(leaf.DNSNames) == 0 && net.ParseIP(host) == nil {
		leaf = &x509.Certificate{Raw: leaf.Raw, DNSNames: []string{leaf.Subject.CommonName}}
	}
	return leaf.VerifyHostname(host)
}

// verify checks that a certificate chains to a trusted certificate.
func (c *contents) verify(leaf *x509.Certificate, issuers []*x509.Certificate, usage x509.ExtKeyUsage, now time.Time) error {
	_, err := c.chains(leaf, issuers, usage, now)
	return err
}

// chains returns the paths from a certificate to the trusted ones.
func (c *contents) chains(
	leaf *x509.Certificate, issuers []*x509.Certificate, usage x509.ExtKeyUsage, now time.Time,
) ([][]*x509.Certificate, error) {
	chains, err := leaf.Verify(c.verifyOptions(issuers, usage, now))
	if err != nil {
		return nil, fmt.Errorf("cannot verify the certificate of %s: %w", Name(leaf.RawSubject), err)
	}
	return chains, nil
}

// checkChange rejects a certificate whose names differ from those of the current certificate, unless
// the settings allow the change.
func (c *Config) checkChange(now, next *tls.Certificate) error {
	if now == nil || next == nil {
		return nil
	}
	if before, after := Name(now.Leaf.RawSubject), Name(next.Leaf.RawSubject); !strings.EqualFold(before, after) && !c.AllowDNChange {
		return settingErrorf("ssl.keystore.location", "has a certificate for %s, but the current certificate is for %s; set ssl.allow.dn.changes=true to allow that", after, before)
	}
	after := alternatives(next.Leaf)
	for name := range alternatives(now.Leaf) {
		if !after[name] && !c.AllowSANChange {
			return settingErrorf("ssl.keystore.location", "has a certificate without the alternative name %s; set ssl.allow.san.changes=true to allow that", name)
		}
	}
	return nil
}

func alternatives(c *x509.Certificate) map[string]bool {
	names := make(map[string]bool)
	for _, name := range slices.Concat(c.DNSNames, c.EmailAddresses) {
		names[name] = true
	}
	for _, ip := range c.IPAddresses {
		names[ip.String()] = true
	}
	for _, uri := range c.URIs {
		names[uri.String()] = true
	}
	return names
}

func (c *contents) verifyOptions(issuers []*x509.Certificate, usage x509.ExtKeyUsage, now time.Time) x509.VerifyOptions {
	between := x509.NewCertPool()
	for _, issuer := range issuers {
		between.AddCert(issuer)
	}
	return x509.VerifyOptions{Roots: c.roots, Intermediates: between, KeyUsages: []x509.ExtKeyUsage{usage}, CurrentTime: now}
}
