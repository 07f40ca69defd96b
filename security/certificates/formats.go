package certificates

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"

	"kserver/security/certificates/pkcs"
)

// The types of stores.
const (
	typePEM    = "PEM"
	typePKCS12 = "PKCS12"
	typeJKS    = "JKS"
)

// jksMagic is the start of a JKS file. As in Java, the file's contents, not the declared type,
// determine whether it is JKS or PKCS12. This matters because keytool has written PKCS12 for years,
// regardless of the file name.
var jksMagic = []byte{0xfe, 0xed, 0xfe, 0xed}

var errNoKey = errors.New("it contains no private key")

// entry is a private key with DER-encoded certificates in any order. Some of the certificates may
// belong to other keys.
type entry struct {
	key          crypto.PrivateKey
	certificates [][]byte
	err          error // why the key cannot be read
}

// read returns the store's key with its chain, and all certificates stored with it. If there are
// several keys, it takes the first readable key; it takes a CA's key only if there is no other.
func (k *Keys) read() (own *tls.Certificate, certificates []*x509.Certificate, err error) {
	entries, err := k.entries()
	if err != nil {
		return nil, nil, err
	}
	for _, e := range entries {
		parsed, skipped, damaged := parseCertificates(e.certificates)
		pair, unpaired := chain(e.key, parsed)
		if unpaired != nil && len(skipped) > 0 {
			unpaired = skipped[0]
		}
		if problem := cmp.Or(e.err, damaged, unpaired); problem != nil {
			err = cmp.Or(err, problem)
		} else if own == nil || own.Leaf.IsCA && !pair.Leaf.IsCA {
			own, certificates = pair, parsed
		}
	}
	if own == nil || own.Leaf.IsCA && err != nil {
		return nil, nil, cmp.Or(err, errNoKey)
	}
	return own, certificates, nil
}

func (k *Keys) entries() ([]entry, error) {
	data, err := k.load()
	switch {
	case err != nil:
		return nil, err
	case k.Type == typePEM:
		return pemEntries(data, k.KeyPassword)
	case bytes.HasPrefix(data, jksMagic):
		return jksEntries(data, k.Password, cmp.Or(k.KeyPassword, k.Password))
	}
	return pkcs12Entries(data, k.Password, cmp.Or(k.KeyPassword, k.Password))
}

// read returns the trusted certificates of the store. skipped explains why its other certificates are
// not trusted.
func (t *Trust) read() (trusted []*x509.Certificate, skipped []error, err error) {
	data, err := load(t.Location, t.Certificates)
	var found [][]byte
	switch {
	case err != nil:
	case t.Type == typePEM:
		found, err = pemCertificates(data)
	case bytes.HasPrefix(data, jksMagic):
		found, err = jksTrust(data, t.Password)
	default:
		found, skipped, err = pkcs12Trust(data, t.Password)
	}
	if err != nil {
		return nil, nil, err
	}
	trusted, unsupported, err := parseCertificates(found)
	if skipped = append(skipped, unsupported...); err == nil && len(trusted) == 0 {
		err = cmp.Or(cmp.Or(skipped...), errors.New("it contains no trusted certificate"))
	}
	return trusted, skipped, err
}

// parseCertificates parses certificates and skips any that crypto/x509 does not support, such as a
// certificate with a Brainpool key in a CA bundle. Data without the outer structure of a certificate
// is an error.
func parseCertificates(found [][]byte) (parsed []*x509.Certificate, skipped []error, err error) {
	for i, der := range found {
		var outer struct{ Contents, Algorithm, Signature asn1.RawValue }
		rest, err := asn1.Unmarshal(der, &outer) // OpenSSL's TRUSTED CERTIFICATE has trailing data
		if err != nil {
			return nil, nil, fmt.Errorf("certificate %d is damaged", i+1)
		}
		if c, err := x509.ParseCertificate(der[:len(der)-len(rest)]); err != nil {
			skipped = append(skipped, fmt.Errorf("certificate %d: %w", i+1, err))
		} else {
			parsed = append(parsed, c)
		}
	}
	return parsed, skipped, nil
}

func openPKCS12(data []byte, password string) (*pkcs.Store, error) {
	store, err := pkcs.ReadStore(data, password)
	switch {
	case errors.Is(err, pkcs.ErrNotPKCS12) && pemBlock().Match(data):
		return nil, errors.New("it is in PEM format; set the store type to PEM")
	case errors.Is(err, pkcs.ErrNotPKCS12):
		return nil, errors.New("it is neither JKS nor PKCS12 in DER encoding, or it is damaged")
	case errors.Is(err, pkcs.ErrPassword) && password == "":
		return nil, errors.New("its certificates are encrypted, and the password of the store is not set")
	}
	return store, err
}

func pkcs12Entries(data []byte, password, keyPassword string) (entries []entry, err error) {
	store, err := openPKCS12(data, password)
	if err != nil {
		return nil, err
	}
	var certificates [][]byte
	for _, c := range store.Certificates {
		certificates = append(certificates, c.DER)
	}
	for i, key := range store.Keys {
		der, err := key.Decrypt(keyPassword)
		if errors.Is(err, pkcs.ErrPassword) {
			der, err = key.Decrypt(password) // keytool ignores -keypass for this type
		}
		entries = append(entries, newEntry(fmt.Sprint(i+1), der, err, certificates))
	}
	return entries, nil
}

// newEntry parses a PKCS #8 key. err is the result of decrypting the key; if it is not nil, the key
// is not parsed.
func newEntry(name string, der []byte, err error, certificates [][]byte) entry {
	e := entry{certificates: certificates}
	if err == nil {
		e.key, err = x509.ParsePKCS8PrivateKey(der)
	}
	if err != nil {
		e.err = fmt.Errorf("cannot read the key %s: %w", name, err)
	}
	return e
}

// pkcs12Trust returns the certificates that Java trusts: those marked as trusted, and each private
// key's own certificate, but not the rest of its chain.
func pkcs12Trust(data []byte, password string) (trusted [][]byte, skipped []error, err error) {
	store, err := openPKCS12(data, password)
	if err != nil {
		return nil, nil, err
	}
	for _, c := range store.Certificates {
		if c.Trusted || c.OfKey {
			trusted = append(trusted, c.DER)
		}
	}
	for _, c := range store.Certificates {
		if slices.ContainsFunc(trusted, func(der []byte) bool { return bytes.Equal(der, c.DER) }) {
			continue
		}
		if parsed, err := x509.ParseCertificate(c.DER); err == nil {
			skipped = append(skipped, fmt.Errorf("the certificate of %s is not marked as trusted; "+
				"to trust it, add it with keytool -importcert, or give the certificates in PEM form", Name(parsed.RawSubject)))
		}
	}
	return trusted, skipped, nil
}
