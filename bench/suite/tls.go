package main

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
	"time"

	"kserver/bench/internal/launch"
)

// tlsSettings make a cluster use TLS for clients and replication. Each node's {dir} is in the cluster's, which has certificateFile.
var tlsSettings = []string{
	"listeners=" + launch.ForClients + ",SSL://{host}:{secure}," + launch.ForControllers,
	"advertised.listeners=" + launch.ForClients + ",SSL://{host}:{secure}",
	"listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL", "inter.broker.listener.name=SSL",
	"ssl.keystore.type=PEM", "ssl.keystore.location={dir}/../" + keyFile,
	"ssl.truststore.type=PEM", "ssl.truststore.location={dir}/../" + certificateFile,
}

const certificateFile, keyFile = "certificate.pem", "key.pem"

// writeCertificate writes a self-signed certificate for the loopback address, once alone and once with its key.
func writeCertificate(certificatePath, keyPath string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "suite"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		return err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	both := append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), certificate...)
	return errors.Join(os.WriteFile(certificatePath, certificate, 0o644), os.WriteFile(keyPath, both, 0o600))
}
