package pkcs

import (
	"crypto/hmac"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
)

const (
	oidData          = "1.2.840.113549.1.7.1"
	oidEncryptedData = "1.2.840.113549.1.7.6"
	oidPBMAC1        = "1.2.840.113549.1.5.14"
	oidKeyBag        = "1.2.840.113549.1.12.10.1.1"
	oidShroudedBag   = "1.2.840.113549.1.12.10.1.2"
	oidCertBag       = "1.2.840.113549.1.12.10.1.3"
	oidLocalKeyID    = "1.2.840.113549.1.9.21"
	oidJavaTrusted   = "2.16.840.1.113894.746875.1.1"
)

// ErrNotPKCS12 means that the data does not have the outer structure of a PKCS #12 file.
var ErrNotPKCS12 = errors.New("not a PKCS12 file")

// Store holds the keys and certificates of a PKCS #12 file, in file order. Other entries are omitted.
type Store struct {
	Keys         []Key
	Certificates []Certificate
}

// Key is a private key, which may have a password of its own.
type Key struct {
	der       []byte
	encrypted bool
}

// Decrypt returns the key as a PrivateKeyInfo of PKCS #8.
func (k Key) Decrypt(password string) ([]byte, error) {
	if !k.encrypted {
		return k.der, nil
	}
	return DecryptKey(k.der, password)
}

// Certificate is an X.509 certificate. If neither Trusted nor OfKey is set, it is only part of a chain.
type Certificate struct {
	DER []byte
	// Trusted is true if the certificate is marked as trusted, as keytool -importcert does.
	Trusted bool
	// OfKey means that the file links the certificate to a private key.
	OfKey bool
}

type contentInfo struct {
	Type    asn1.ObjectIdentifier
	Content asn1.RawValue `asn1:"tag:0,explicit"`
}

type macData struct {
	MAC struct {
		Algorithm pkix.AlgorithmIdentifier
		Digest    []byte
	}
	Salt       []byte
	Iterations int `asn1:"optional,default:1"`
}

type safeBag struct {
	Type       asn1.ObjectIdentifier
	Value      asn1.RawValue `asn1:"tag:0,explicit"`
	Attributes []struct {
		Type   asn1.ObjectIdentifier
		Values asn1.RawValue
	} `asn1:"set,optional"`
}

// ReadStore reads a PKCS #12 file. An empty password can also mean that no password was given. In
// that case, as in Java, the integrity check is skipped, so a file without encrypted
// certificates can still be read.
func ReadStore(data []byte, password string) (*Store, error) {
	var pfx struct {
		Version int
		Safe    contentInfo
		MAC     macData `asn1:"optional"`
	}
	var safe []byte
	if unmarshal(data, &pfx) != nil || pfx.Safe.Type.String() != oidData || unmarshal(pfx.Safe.Content.Bytes, &safe) != nil {
		return nil, ErrNotPKCS12
	}
	if len(pfx.MAC.MAC.Algorithm.Algorithm) > 0 && password != "" {
		if err := pfx.MAC.verify(safe, password); err != nil {
			return nil, err
		}
	}
	var parts []contentInfo
	if err := unmarshal(safe, &parts); err != nil {
		return nil, err
	}
	store := &Store{}
	for _, part := range parts {
		bags, err := part.bags(password)
		if err != nil {
			return nil, err
		}
		for _, bag := range bags {
			if err := store.add(bag); err != nil {
				return nil, err
			}
		}
	}
	return store, nil
}

// verify checks the MAC of RFC 7292, or PBMAC1 of RFC 9579.
func (m *macData) verify(content []byte, password string) error {
	var p struct{ KDF, MAC pkix.AlgorithmIdentifier }
	p.MAC = m.MAC.Algorithm
	pbmac1 := p.MAC.Algorithm.String() == oidPBMAC1
	if pbmac1 {
		if err := unmarshal(m.MAC.Algorithm.Parameters.FullBytes, &p); err != nil {
			return err
		}
	}
	h, known := hashes[p.MAC.Algorithm.String()]
	if !known {
		return unsupported(p.MAC)
	}
	var key []byte
	var err error
	if pbmac1 {
		key, err = deriveKey(p.KDF, password, 0)
	} else if err = checkIterations(m.Iterations); err == nil {
		key = pkcs12KDF(h, forMAC, bmpForms(password)[0], m.Salt, m.Iterations, h().Size())
	}
	if err != nil {
		return err
	}
	mac := hmac.New(h, key)
	mac.Write(content)
	if !hmac.Equal(mac.Sum(nil), m.MAC.Digest) {
		return ErrPassword
	}
	return nil
}

func (c contentInfo) bags(password string) (bags []safeBag, err error) {
	var der []byte
	switch c.Type.String() {
	case oidData:
		err = unmarshal(c.Content.Bytes, &der)
	case oidEncryptedData:
		var encrypted struct {
			Version int
			Content struct {
				Type   asn1.ObjectIdentifier
				Scheme pkix.AlgorithmIdentifier
				Data   []byte `asn1:"tag:0"`
			}
		}
		if err = unmarshal(c.Content.Bytes, &encrypted); err == nil {
			der, err = decrypt(encrypted.Content.Scheme, encrypted.Content.Data, password)
		}
	default:
		err = errors.New("the file is protected by a public key instead of a password, which is not supported")
	}
	if err == nil {
		err = unmarshal(der, &bags)
	}
	return bags, err
}

func (s *Store) add(bag safeBag) error {
	switch kind := bag.Type.String(); kind {
	case oidKeyBag, oidShroudedBag:
		s.Keys = append(s.Keys, Key{der: bag.Value.Bytes, encrypted: kind == oidShroudedBag})
	case oidCertBag:
		var content struct {
			Type asn1.ObjectIdentifier
			DER  []byte `asn1:"tag:0,explicit"`
		}
		if err := unmarshal(bag.Value.Bytes, &content); err != nil {
			return err
		}
		c := Certificate{DER: content.DER}
		for _, attribute := range bag.Attributes {
			c.Trusted = c.Trusted || attribute.Type.String() == oidJavaTrusted
			c.OfKey = c.OfKey || attribute.Type.String() == oidLocalKeyID
		}
		s.Certificates = append(s.Certificates, c)
	}
	return nil
}
