package certificates

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"time"

	"kserver/internal/lazy"
)

// revocationList is a certificate revocation list (CRL).
type revocationList struct {
	issuer       []byte
	serials      map[string]bool
	issued, next time.Time // next may be zero
	number, base *big.Int  // number may be nil; only a delta list has a base
	// scope holds the extensions that tell the lists of one issuer apart: the id of its key, and the distribution point.
	scope   [2]string
	partial bool   // it leaves out the certificates of clients, or some reasons
	unknown string // an extension that must be understood, and is not

	der, content, signature []byte
	signers                 map[string]bool // results of signedBy, by public key; guarded by Store.mu
}

// encodedList is a CRL (RFC 5280, section 5.1). crypto/x509 cannot parse version 1, which OpenSSL writes by default.
type encodedList struct {
	Content struct {
		Raw        asn1.RawContent
		Version    int `asn1:"optional"`
		Algorithm  pkix.AlgorithmIdentifier
		Issuer     asn1.RawValue
		ThisUpdate time.Time
		NextUpdate time.Time                 `asn1:"optional"`
		Revoked    []pkix.RevokedCertificate `asn1:"optional"`
		Extensions []pkix.Extension          `asn1:"tag:0,optional,explicit"`
		Damaged    asn1.RawValue             `asn1:"optional"` // what none of the optional fields has matched
	}
	Algorithm pkix.AlgorithmIdentifier
	Signature asn1.BitString
}

var (
	leadingBlock = lazy.Regexp(`^-----BEGIN [^-]*-----[^-]*-----END [^-]*-----`)
	// notComment matches binary data, the remains of a PEM block, PEM in UTF-16, DER in base64, and a web server's error page.
	notComment = lazy.Regexp(`^([\x01-\x08]|\x00{16}|-----(BEGIN|END)|-\x00-|MI[A-Za-z0-9+/]{58}|` +
		`</\w+>|\{\s*"|(?i:<html|404:? (page )?not found))`)
)

// parseLists parses any sequence of lists in PEM and DER format. It skips only certificates, keys and comments.
func parseLists(data []byte) (lists []*revocationList, err error) {
	for size := len(data); len(data) > 0; {
		if list, rest := parseList(data); list != nil {
			lists, data = append(lists, list), rest
			continue
		}
		text := leadingBlock().Find(data)
		switch block, _ := pem.Decode(text); {
		case block == nil && notComment().Match(data[:min(len(data), 64)]):
			return nil, fmt.Errorf("is not a certificate revocation list in PEM or DER format, at byte %d", size-len(data))
		case block != nil && !strings.HasSuffix(block.Type, "CERTIFICATE") && !strings.HasSuffix(block.Type, "KEY"):
			list, rest := parseList(block.Bytes)
			if list == nil || len(rest) > 0 || !strings.HasSuffix(block.Type, "CRL") {
				return nil, fmt.Errorf("has a PEM block of type %.40q that is not a certificate revocation list", block.Type)
			}
			lists = append(lists, list)
		}
		data = data[max(1, len(text)):]
	}
	if len(lists) == 0 {
		return nil, errors.New("has no certificate revocation list in PEM or DER format")
	}
	return lists, nil
}

// parseList returns the list at the start of der, or nil.
func parseList(der []byte) (l *revocationList, rest []byte) {
	if !bytes.HasPrefix(der, []byte{0x30}) {
		return nil, nil
	}
	var encoded encodedList
	c := &encoded.Content
	rest, err := asn1.Unmarshal(der, &encoded)
	if err != nil || c.Damaged.FullBytes != nil {
		return nil, nil
	}
	l = &revocationList{
		issuer: c.Issuer.FullBytes, serials: make(map[string]bool, len(c.Revoked)), issued: c.ThisUpdate, next: c.NextUpdate,
		der: der[:len(der)-len(rest)], content: c.Raw, signature: encoded.Signature.Bytes, signers: make(map[string]bool),
	}
	for _, e := range c.Extensions {
		if !l.addExtension(e) {
			l.unknown = e.Id.String()
		}
	}
	for _, entry := range c.Revoked {
		revoked := true
		for _, e := range entry.Extensions {
			switch id := e.Id.String(); {
			case id == "2.5.29.21": // reasonCode; in a delta list, 8 is removeFromCRL
				revoked = l.base == nil || !bytes.Equal(e.Value, []byte{asn1.TagEnum, 1, 8})
			case id == "2.5.29.29", e.Critical: // certificateIssuer: the serial numbers from here on are another CA's
				l.unknown = id
				return l, rest
			}
		}
		if revoked {
			l.serials[entry.SerialNumber.Text(16)] = true
		}
	}
	return l, rest
}

// addExtension reports whether the list can be used with an extension (RFC 5280, section 5.2).
func (l *revocationList) addExtension(e pkix.Extension) bool {
	var err error
	switch e.Id.String() {
	case "2.5.29.20": // cRLNumber
		_, err = asn1.Unmarshal(e.Value, &l.number)
	case "2.5.29.27": // deltaCRLIndicator
		_, err = asn1.Unmarshal(e.Value, &l.base)
	case "2.5.29.35": // authorityKeyIdentifier
		l.scope[0] = string(e.Value)
	case "2.5.29.28": // issuingDistributionPoint
		const onlyCAs, onlySomeReasons, onlyAttributes = 2, 3, 5
		var fields []asn1.RawValue
		_, err = asn1.Unmarshal(e.Value, &fields)
		l.scope[1], l.partial = string(e.Value), slices.ContainsFunc(fields, func(f asn1.RawValue) bool {
			return f.Tag == onlyCAs || f.Tag == onlySomeReasons || f.Tag == onlyAttributes
		})
	default:
		return !e.Critical
	}
	return err == nil
}

// signedBy tries every algorithm, because crypto/x509 does not export its table of their identifiers.
func (l *revocationList) signedBy(ca *x509.Certificate) bool {
	key := string(ca.RawSubjectPublicKeyInfo)
	if _, known := l.signers[key]; !known && issuerKey(ca.RawSubject) == issuerKey(l.issuer) {
		for a := x509.SHA1WithRSA; a <= x509.PureEd25519 && !l.signers[key]; a++ {
			l.signers[key] = ca.CheckSignature(a, l.content, l.signature) == nil
		}
	}
	return l.signers[key]
}

// follows reports whether l is a later edition of another list of its issuer. cas are the CAs that may have signed them.
func (l *revocationList) follows(old *revocationList, cas []*x509.Certificate) bool {
	order := l.issued.Compare(old.issued)
	if l.number != nil && old.number != nil {
		order = cmp.Or(l.number.Cmp(old.number), order)
	}
	return order > 0 && !l.issued.Before(old.issued) && l.scope == old.scope && (l.base == nil || old.base != nil) &&
		!slices.ContainsFunc(cas, func(ca *x509.Certificate) bool { return old.signedBy(ca) && !l.signedBy(ca) })
}

// extends reports whether the delta list l and another list of its issuer are complete together (RFC 5280, section 5.2.4).
func (l *revocationList) extends(full *revocationList) bool {
	return full.base == nil && full.scope == l.scope && full.number != nil && full.number.Cmp(l.base) >= 0
}

// issuerKey is the same for names that differ only in case, spaces or string types (RFC 5280, section 7.1).
func issuerKey(name []byte) string {
	var sequence pkix.RDNSequence
	if _, err := asn1.Unmarshal(name, &sequence); err != nil {
		return string(name)
	}
	for _, set := range sequence {
		for i, a := range set {
			set[i].Value = strings.Fields(strings.ToLower(fmt.Sprint(a.Value)))
		}
	}
	return fmt.Sprint([]pkix.RelativeDistinguishedNameSET(sequence))
}
