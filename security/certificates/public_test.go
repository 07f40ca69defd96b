package certificates

import (
	"crypto/x509"
	"os"
	"os/exec"
	"testing"

	"kserver/security/certificates/certificatestest"
)

// The system's CAs verify servers, but never clients.
func TestSystemCAs(t *testing.T) {
	const child = "CERTIFICATES_TEST_CHILD"
	if os.Getenv(child) == "" { // a process reads the system's CAs only once
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestSystemCAs$")
		cmd.Env = append(os.Environ(), child+"=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	dir, public := t.TempDir(), certificatestest.New(t, "public")
	t.Setenv("SSL_CERT_FILE", certificatestest.File(t, dir, "system.pem", public.Certificate))
	issuedBy := func(ca *certificatestest.Authority, more ...string) *Store {
		pair := ca.Issue(t, "node", nil, "host")
		return open(t, Options{Uses: Uses{Server: true}}, append(settings{
			"keystore.type", "PEM", "keystore.key", pair.Key, "keystore.certificate.chain", pair.Certificate,
		}, more...))
	}
	expect := func(server *Store, ca *certificatestest.Authority, want bool) {
		t.Helper()
		client := issuedBy(ca)
		_, inHandshake, _ := handshake(t, server.Server(), client.Client("host"))
		afterwards := server.VerifyClient([]*x509.Certificate{client.current.Load().own.Leaf})
		if (inHandshake == nil) != want || (afterwards == nil) != want {
			t.Errorf("want accepted=%t: handshake: %v, VerifyClient: %v", want, inHandshake, afterwards)
		}
	}
	for _, auth := range []string{"required", "requested"} {
		server := issuedBy(public, "client.auth", auth)
		expect(server, public, false)
	}
	connect(t, issuedBy(public, "client.auth", "requested").Server(), issuedBy(public).AnonymousClient("host"))
	explicit := issuedBy(public, "client.auth", "required", "truststore.type", "PEM", "truststore.certificates", public.Certificate)
	expect(explicit, public, true)
}
