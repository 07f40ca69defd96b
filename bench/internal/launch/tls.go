package launch

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// The files that WriteCertificate puts into a broker's directory.
const (
	KeyFile         = "key.pem" // with the certificate
	CertificateFile = "certificate.pem"
	ClientFile      = "client.properties"
)

// KafkaTLS makes Kafka use the cipher that kserver chooses. By default, Java prefers the slower AES-256.
const KafkaTLS = " ssl.cipher.suites=TLS_AES_128_GCM_SHA256"

// TLSSettings returns the settings that switch the listener named PLAINTEXT to TLS, each after a prefix.
func TLSSettings(prefix string) string {
	return prefix + strings.Join([]string{
		"listener.security.protocol.map=PLAINTEXT:SSL,CONTROLLER:PLAINTEXT", "inter.broker.listener.name=PLAINTEXT",
		"ssl.enabled.protocols=TLSv1.3", "ssl.keystore.type=PEM", "ssl.keystore.location={dir}/" + KeyFile,
		"ssl.truststore.type=PEM", "ssl.truststore.location={dir}/" + CertificateFile,
	}, prefix)
}

// WriteCertificate writes a self-signed certificate for the loopback address, its key, and the
// settings of a client that trusts it.
func WriteCertificate(dir string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "bench"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now(), NotAfter: time.Now().AddDate(1, 0, 0),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		return err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	pair := append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), certificate...)
	client := "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=" + filepath.Join(dir, CertificateFile) + "\n"
	return errors.Join(
		os.WriteFile(filepath.Join(dir, KeyFile), pair, 0o600),
		os.WriteFile(filepath.Join(dir, CertificateFile), certificate, 0o600),
		os.WriteFile(filepath.Join(dir, ClientFile), []byte(client), 0o600))
}
