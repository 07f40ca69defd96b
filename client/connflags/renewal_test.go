package connflags

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"testing"

	"github.com/spf13/pflag"

	"kserver/security/certificates/certificatestest"
)

// A running command presents the certificate that its file has now, or the last valid one.
func TestRenewedCertificateIsUsed(t *testing.T) {
	ca, dir := certificatestest.New(t, "ca"), t.TempDir()
	own := ca.Issue(t, "broker", nil, "127.0.0.1")
	pair, _ := tls.X509KeyPair([]byte(own.Certificate), []byte(own.Key))
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAnyClientCert})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	presented := func(dial func() (net.Conn, error)) *x509.Certificate {
		go func() {
			if c, err := dial(); err == nil {
				_, _ = io.Copy(io.Discard, c)
				c.Close()
			}
		}()
		c, err := l.Accept()
		if err == nil {
			defer c.Close()
			err = c.(*tls.Conn).Handshake()
		}
		if err != nil {
			t.Fatal(err)
		}
		return c.(*tls.Conn).ConnectionState().PeerCertificates[0]
	}
	first, renewed := ca.Issue(t, "app", nil, "app.example"), ca.Issue(t, "app", nil)
	keys, trust := dir+"/keys", certificatestest.File(t, dir, "ca", ca.Certificate)
	file := func(prefix string) string {
		text := "security.protocol=SSL\n"
		for _, p := range []string{"", prefix} {
			text += p + "ssl.keystore.type=PEM\n" + p + "ssl.keystore.location=" + keys + "\n" +
				p + "ssl.truststore.type=PEM\n" + p + "ssl.truststore.location=" + trust + "\n"
		}
		return certificatestest.File(t, t.TempDir(), "client.properties", text)
	}
	for _, args := range [][]string{
		{"--tls-ca", trust, "--tls-cert", keys}, {"--command-config", file("")}, {"--command-config", file("schema.registry.")},
		{"--command-config", certificatestest.File(t, dir, "librdkafka",
			"security.protocol=SSL\nssl.ca.location="+trust+"\nssl.certificate.location="+keys+"\nssl.key.location="+keys+"\n")},
	} {
		certificatestest.File(t, dir, "keys", first.Key, first.Certificate)
		var flags Flags
		set := pflag.NewFlagSet("", pflag.ContinueOnError)
		flags.Register(set, nil, t.Output)
		if err := set.Parse(append(args, "-b", l.Addr().String())); err != nil {
			t.Fatal(err)
		}
		cfg, err := flags.Config()
		if err != nil {
			t.Fatal(err)
		}
		registry, err := flags.Registry()
		if err != nil {
			t.Fatal(err)
		}
		if registry.TLS == nil {
			registry.TLS = registry.BrokerTLS
		}
		for i, step := range []struct {
			content string
			want    certificatestest.Pair
		}{
			{first.Key + first.Certificate, first}, {renewed.Key, first}, // the second file is half written
			{renewed.Key + renewed.Certificate, renewed}, {"", renewed},
		} {
			certificatestest.File(t, dir, "keys", step.content)
			for to, dial := range map[string]func() (net.Conn, error){
				"broker":   func() (net.Conn, error) { return cfg.Dial(t.Context(), "tcp", l.Addr().String()) },
				"registry": func() (net.Conn, error) { return tls.Dial("tcp", l.Addr().String(), registry.TLS("127.0.0.1")) },
			} {
				if !presented(dial).Equal(step.want.Parse(t)) {
					t.Errorf("%s, step %d: the %s gets the wrong certificate", args[0], i, to)
				}
			}
		}
	}
}
