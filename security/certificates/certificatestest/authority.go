// Package certificatestest makes certificates for tests.
package certificatestest

import (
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
	a := &Authority{}
	own := template(name)
	own.IsCA, own.BasicConstraintsValid, own.KeyUsage = true, true, x509.KeyUsageCertSign|x509.KeyUsageCRLSign
	a.issuer = own
	pair, key := a.sign(t, own)
	a.Certificate, a.key, a.issuer = pair.Certificate, key, pair.Parse(t)
	return a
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
	list := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: time.Now(), NextUpdate: time.Now().Add(time.Hour)}
	for _, p := range pairs {
		entry := x509.RevocationListEntry{SerialNumber: p.Parse(t).SerialNumber, RevocationTime: time.Now()}
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, entry)
	}
	der, err := x509.CreateRevocationList(rand.Reader, list, a.issuer, a.key)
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
	der, err := x509.CreateCertificate(rand.Reader, c, a.issuer, &key.PublicKey, signer)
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
