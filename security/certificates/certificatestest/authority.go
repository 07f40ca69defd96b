// Package certificatestest makes certificates for tests.
package certificatestest

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Authority signs certificates.
type Authority struct {
	// Certificate is the CA certificate, in PEM format.
	Certificate string

	key    *ecdsa.PrivateKey
	issuer *x509.Certificate
	serial int64
}

// Pair is a private key with its certificate, in PEM form.
type Pair struct{ Key, Certificate string }

// New makes an authority.
func New(t testing.TB, name string) *Authority {
	t.Helper()
	return new(Authority).Sub(t, name, template(name).NotAfter)
}

// NewOlder makes an authority that is older than those of New.
func NewOlder(t testing.TB, name string) *Authority {
	t.Helper()
	a := New(t, name)
	a.issuer.NotBefore = a.issuer.NotBefore.AddDate(-1, 0, 0)
	a.Certificate = a.Certify(t, a, a.issuer.NotAfter)
	return a
}

// Sub makes an intermediate authority, or a root if a is the zero value.
func (a *Authority) Sub(t testing.TB, name string, until time.Time) *Authority {
	t.Helper()
	own := template(name)
	own.IsCA, own.BasicConstraintsValid, own.KeyUsage = true, true, x509.KeyUsageCertSign|x509.KeyUsageCRLSign
	own.NotAfter = until
	pair, key := a.sign(t, own)
	return &Authority{Certificate: pair.Certificate, key: key, issuer: pair.Parse(t), serial: 1}
}

// Certify returns another certificate for the name and key of an authority, in PEM format: a renewal or a cross-certificate.
func (a *Authority) Certify(t testing.TB, other *Authority, until time.Time) string {
	t.Helper()
	c := *other.issuer
	c.NotAfter = until
	der, err := x509.CreateCertificate(rand.Reader, &c, a.issuer, c.PublicKey, a.key)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

// Issue creates a certificate for a common name and hosts, valid from yesterday for a year. If change
// is not nil, it may modify the certificate before signing.
func (a *Authority) Issue(t testing.TB, name string, change func(*x509.Certificate), hosts ...string) Pair {
	t.Helper()
	c := template(name)
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			c.IPAddresses = append(c.IPAddresses, ip)
		} else {
			c.DNSNames = append(c.DNSNames, host)
		}
	}
	if change != nil {
		change(c)
	}
	pair, _ := a.sign(t, c)
	return pair
}

// Revoke returns a revocation list with these certificates, in PEM format. It is valid for an hour.
func (a *Authority) Revoke(t testing.TB, pairs ...Pair) string {
	t.Helper()
	return a.RevokeWith(t, func(*x509.RevocationList, *x509.Certificate) {}, pairs...)
}

// RevokeWith is like Revoke. change may modify the list and a copy of its issuer before signing.
func (a *Authority) RevokeWith(t testing.TB, change func(*x509.RevocationList, *x509.Certificate), pairs ...Pair) string {
	t.Helper()
	list := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: time.Now(), NextUpdate: time.Now().Add(time.Hour)}
	for _, p := range pairs {
		entry := x509.RevocationListEntry{SerialNumber: p.Parse(t).SerialNumber, RevocationTime: time.Now()}
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, entry)
	}
	issuer := *a.issuer
	change(list, &issuer)
	der, err := x509.CreateRevocationList(rand.Reader, list, &issuer, a.key)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}))
}

// Parse returns the certificate.
func (p Pair) Parse(t testing.TB) *x509.Certificate {
	t.Helper()
	block, _ := pem.Decode([]byte(p.Certificate))
	parsed, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	return parsed
}

func template(name string) *x509.Certificate {
	now := time.Now()
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: name, Organization: []string{"Example"}}, NotBefore: now.Add(-24 * time.Hour), NotAfter: now.Add(365 * 24 * time.Hour),
		KeyUsage: x509.KeyUsageDigitalSignature,
	}
}

// sign signs with the CA key, or self-signs if the CA has no key yet.
func (a *Authority) sign(t testing.TB, c *x509.Certificate) (Pair, *ecdsa.PrivateKey) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	signer := a.key
	if signer == nil {
		signer = key
	}
	a.serial++
	c.SerialNumber = big.NewInt(a.serial)
	der, err := x509.CreateCertificate(rand.Reader, c, cmp.Or(a.issuer, c), &key.PublicKey, signer)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return Pair{
		Key:         string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})),
		Certificate: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})),
	}, key
}

// File writes the concatenated texts to a file and returns its path. An existing file is replaced
// atomically.
func File(t testing.TB, dir, name string, texts ...string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	var all []byte
	for _, text := range texts {
		all = append(all, text...)
	}
	if err := os.WriteFile(path+".new", all, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
	return path
}
