package certificates

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
)

// refusals explains why a client's certificate was refused, by a part of the error's text, because most of these errors have no type.
// Java accepts many such certificates, so their owners do not expect a fault. The first match applies.
var refusals = []struct{ text, advice string }{
	{ErrRevoked.Error(), "the client needs a new certificate, because ssl.crl.location lists this one or its CA"},
	{"insecure algorithm", "a certificate is signed with SHA-1 or MD5: issue it again with SHA-256"},
	{"algorithm unimplemented", "a signature is not supported, such as RSA-PSS with an unusual salt length: issue the certificate again"},
	{"unhandled critical extension", "a CA in the trust store has a critical extension that is not supported, such as a constraint on " +
		"directory names: issue that CA's certificate again without it"},
	{"incompatible key usage", "the extended key usage of the certificate, and of each of its CAs, must be absent or include clientAuth"},
	{"path length constraint", "the chain is longer than the pathlen of a CA allows: add the intermediate CA to the trust store"},
	{"expired or is not yet valid", "renew the client's certificate, or that of its CA, which must be valid even in the trust store"},
	{"failed to parse client certificate", "a certificate is malformed: issue it again"},
	{"didn't provide a certificate", "ssl.client.auth requires a certificate in the client's ssl.keystore.location, from a CA in this " +
		"node's ssl.truststore.location; a client also withholds one that needs RSASSA-PSS keys, Ed448 or DSA, which are not supported"},
}

// extensionNames describes the critical extensions that crypto/x509 supports only in part.
var extensionNames = map[string]string{
	"2.5.29.30": "name constraints on directory names or other unusual names",
	"2.5.29.17": "alternative names without a host name, address or URI",
}

// Advice names the cause and the remedy of a refused client certificate, or returns "".
func Advice(err error) string {
	if refused, ok := errors.AsType[*tls.CertificateVerificationError](err); ok && errors.As(err, new(x509.UnhandledCriticalExtension)) {
		for _, c := range refused.UnverifiedCertificates {
			if ids := c.UnhandledCriticalExtensions; len(ids) > 0 {
				return fmt.Sprintf("the certificate of %.200s has a critical extension that is not supported (%.100s): issue it again without it",
					Name(c.RawSubject), cmp.Or(extensionNames[ids[0].String()], ids[0].String()))
			}
		}
	}
	for _, r := range refusals {
		if strings.Contains(err.Error(), r.text) {
			return r.advice
		}
	}
	return ""
}
