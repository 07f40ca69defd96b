package certificates

import (
	"bytes"
	"crypto/tls"
	"encoding/pem"
	"os"
	"strings"
	"testing"
	"time"

	"kserver/security/certificates/certificatestest"
)

// Each file has a chain from OpenSSL, which ends with the trusted CA. Kafka's TLS settings accept them all on Java 17.
func TestAdviceForCertificatesThatJavaAccepts(t *testing.T) {
	for name, want := range map[string]string{
		"sha1": "SHA-1", "sha1inter": "SHA-1", "psssalt": "RSA-PSS", "baduri": "malformed", "rootpathlen": "pathlen",
		"dirname": "CN=inter,O=Ex has a critical extension that is not supported (name constraints", "critupn": "alternative names",
		"dirnameroot": "directory names", "critroot": "a CA in the trust store", "ekuinter": "clientAuth", "expiredroot": "that of its CA",
	} {
		text, err := os.ReadFile("testdata/java-only/" + name + ".pem")
		if err != nil {
			t.Fatal(err)
		}
		var chain [][]byte
		for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
			chain = append(chain, block.Bytes)
		}
		a := certificatestest.New(t, "Ours")
		own := trusting(a.Issue(t, "broker", nil, "h"), a)
		root := string(text[bytes.LastIndex(text, []byte("-----BEGIN")):])
		server := open(t, Options{}, append(own, "truststore.certificates", root, "client.auth", "required")).current.Load().server
		server.Time = func() time.Time { return time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC) }
		client := open(t, Options{}, own).Client("h")
		client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { // it is refused before its key is checked
			return &tls.Certificate{Certificate: chain[:len(chain)-1], PrivateKey: client.Certificates[0].PrivateKey}, nil
		}
		if _, err, _ := handshake(t, server, client); err == nil || !strings.Contains(Advice(err), want) {
			t.Errorf("%s: %v, want advice with %q", name, err, want)
		}
	}
}
