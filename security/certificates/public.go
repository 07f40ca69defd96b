package certificates

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io/fs"
	"os"
	"slices"
)

// outgoingCAsFile is the file in which the container image lists the public CAs that it has added to the system's.
// They verify servers only. A listener without a trust store uses the rest of the system's CAs.
var outgoingCAsFile = "/usr/share/kserver/outgoing-cas.pem"

// readOutgoingCAs returns the DER of the certificates in outgoingCAsFile, or nil if there is no such file.
func readOutgoingCAs() (map[string]bool, error) {
	text, err := os.ReadFile(outgoingCAsFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	cas := make(map[string]bool)
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		cas[string(block.Bytes)] = true
	}
	return cas, err
}

// checkClientRoots rejects a client whose verified chains all end in a CA of outgoingCAsFile.
func (c *contents) checkClientRoots(chains [][]*x509.Certificate) error {
	trusted := func(chain []*x509.Certificate) bool { return !c.outgoing[string(chain[len(chain)-1].Raw)] }
	if len(chains) == 0 || slices.ContainsFunc(chains, trusted) {
		return nil
	}
	return &tls.CertificateVerificationError{
		UnverifiedCertificates: chains[0], Err: errors.New("the image's public CAs do not verify clients: set ssl.truststore.location"),
	}
}

// AcceptsPublicClients reports whether the listener accepts a client certificate from any CA of the operating system.
func (s *Store) AcceptsPublicClients() bool {
	c := s.current.Load()
	return s.options.Uses.Server && c.server.ClientAuth != tls.NoClientCert && c.roots == nil && c.outgoing == nil
}
