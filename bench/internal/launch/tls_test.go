package launch

import (
	"crypto/tls"
	"net"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"kserver/security/clientconfig"
)

// A client with the written settings completes a handshake with a server that has the written key.
func TestCertificate(t *testing.T) {
	dir := t.TempDir()
	if err := WriteCertificate(dir); err != nil {
		t.Fatal(err)
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, KeyFile), filepath.Join(dir, KeyFile))
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(nil)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	server.StartTLS()
	defer server.Close()
	client, err := clientconfig.Load(filepath.Join(dir, ClientFile), nil)
	if err != nil {
		t.Fatal(err)
	}
	c, err := client.Dial(new(net.Dialer))(t.Context(), "tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, ok := c.(*tls.Conn); !ok {
		t.Errorf("the connection is a %T", c)
	}
}
