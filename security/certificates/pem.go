package certificates

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"kserver/internal/lazy"
	"kserver/security/certificates/pkcs"
)

// pemBlock matches one PEM block that has no headers.
var pemBlock = lazy.Regexp(`(-----BEGIN [A-Z0-9 ]+-----)([^-]*)(-----END [A-Z0-9 ]+-----)`)

// pemBlocks decodes the PEM blocks in data. It tolerates missing line breaks, as in a value from a
// properties file, and a byte order mark before a block.
func pemBlocks(data []byte) (blocks []*pem.Block) {
	data = pemBlock().ReplaceAllFunc(data, func(block []byte) []byte {
		part := pemBlock().FindSubmatch(block)
		return bytes.Join([][]byte{nil, part[1], bytes.Join(bytes.Fields(part[2]), []byte("\n")), part[3], nil}, []byte("\n"))
	})
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		blocks = append(blocks, block)
	}
	return blocks
}

func pemCertificates(data []byte) (certificates [][]byte, err error) {
	for _, block := range pemBlocks(data) {
		if strings.HasSuffix(block.Type, "CERTIFICATE") { // also X509 CERTIFICATE and TRUSTED CERTIFICATE, as in Kafka
			certificates = append(certificates, block.Bytes)
		}
	}
	if len(certificates) == 0 {
		return nil, errors.New("it contains no PEM certificate")
	}
	return certificates, nil
}

func pemEntries(data []byte, password string) ([]entry, error) {
	certificates, err := pemCertificates(data)
	if err != nil {
		return nil, err
	}
	for _, block := range pemBlocks(data) {
		if strings.HasSuffix(block.Type, "PRIVATE KEY") {
			key, err := pemKey(block, password)
			return []entry{{key: key, certificates: certificates}}, err
		}
	}
	return nil, errors.New("it contains no PEM private key")
}

func pemKey(block *pem.Block, password string) (crypto.PrivateKey, error) {
	if block.Headers["DEK-Info"] != "" {
		return nil, errors.New("the key is encrypted in OpenSSL's old format; convert it with openssl pkcs8 -topk8")
	}
	switch block.Type {
	case "RSA PRIVATE KEY":
		return x509.ParsePKCS1PrivateKey(block.Bytes)
	case "EC PRIVATE KEY":
		return x509.ParseECPrivateKey(block.Bytes)
	case "ENCRYPTED PRIVATE KEY":
		der, err := pkcs.DecryptKey(block.Bytes, password)
		if errors.Is(err, pkcs.ErrPassword) && password == "" {
			return nil, errors.New("the key is encrypted, and ssl.key.password is not set")
		} else if err != nil {
			return nil, fmt.Errorf("cannot decrypt the private key: %w", err)
		}
		return x509.ParsePKCS8PrivateKey(der)
	}
	return x509.ParsePKCS8PrivateKey(block.Bytes)
}
