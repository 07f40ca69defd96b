package clientconfig

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http/httptest"
	"strings"
	"testing"

	"kserver/security/certificates/certificatestest"
)

func TestLibrdkafkaLogin(t *testing.T) {
	const (
		secured = "security.protocol=sasl_plaintext\n"
		ann     = "sasl.username=ann\nsasl.password=a\"b; c\n"
		jaas    = "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=bob password=p;\n"
		oauth   = "sasl.mechanisms=OAUTHBEARER\nsasl.oauthbearer.method=oidc\nsasl.oauthbearer.token.endpoint.url=https://127.0.0.1:1\n" +
			"sasl.oauthbearer.client.id=i\nsasl.oauthbearer.client.secret=s\n"
	)
	for text, want := range map[string]string{
		secured + ann + "sasl.mechanisms=PLAIN":        `PLAIN ann a"b; c []`,
		secured + ann + "sasl.mechanism=SCRAM-SHA-512": `SCRAM-SHA-512 ann a"b; c []`,
		secured + ann + jaas + "sasl.mechanism=PLAIN":  "PLAIN bob p [c:3: sasl.password has no effect",
		secured + ann: "sasl.password need sasl.mechanism",
		secured + "sasl.username=ann\nsasl.mechanism=PLAIN":     "username and password are required",
		secured + oauth + "sasl.oauthbearer.extensions=a=1,b=2": "OAUTHBEARER   []",
		secured + oauth + "sasl.oauthbearer.extensions=a":       "sasl.oauthbearer.extensions",
		ann:                        "c:1: sasl.username has no effect",
		"ssl.engine.id=x":          "c:1: ssl.engine.id has no effect",
		"metadata.broker.list=h:1": "[] h:1",
		"security.protocol=ssl\nssl.ca.location=none": "c:2: ssl.ca.location",
	} {
		t.Chdir(t.TempDir())
		c, err := Load(certificatestest.File(t, ".", "c", text), nil)
		got := fmt.Sprint(err)
		if err == nil {
			if got = fmt.Sprintln(c.user, c.password, c.Notices, c.Bootstrap); c.Login != nil {
				got = c.Login.Name() + " " + got
			}
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s\ngot %s, want %s", text, got, want)
		}
	}
}

func TestLibrdkafkaTLS(t *testing.T) {
	authority, dir, authorities := certificatestest.New(t, "Ours"), t.TempDir(), t.TempDir()
	pair := authority.Issue(t, "broker", nil, "broker.example")
	own, err := tls.X509KeyPair([]byte(pair.Certificate), []byte(pair.Key))
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(nil)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{own}, ClientAuth: tls.RequireAnyClientCert, MaxVersion: tls.VersionTLS12}
	server.StartTLS()
	defer server.Close()
	const anyHost = "\nssl.endpoint.identification.algorithm=none"
	ca := "\nssl.ca.location=" + certificatestest.File(t, authorities, "ca.pem", authority.Certificate)
	key := "\nssl.key.location=" + certificatestest.File(t, dir, "key.pem", pair.Key) +
		"\nssl.certificate.location=" + certificatestest.File(t, dir, "own.pem", pair.Certificate)
	for text, connects := range map[string]bool{
		ca + key + anyHost: true, ca + key: false, ca + anyHost: false,
		key + anyHost + "\nssl.ca.location=probe":                                               false,
		key + anyHost + "\nssl.ca.location=" + authorities:                                      true,
		key + anyHost + "\nssl.ca.pem=" + strings.ReplaceAll(authority.Certificate, "\n", `\n`): true,
		key + "\nenable.ssl.certificate.verification=false":                                     true,
		key + "\nenable.ssl.certificate.verification=true":                                      false,
	} {
		c, err := Load(certificatestest.File(t, dir, "c", "security.protocol=ssl"+text), nil)
		if err != nil || len(c.Notices) > 0 {
			t.Fatal(text, c, err)
		}
		conn, err := c.Dial(&net.Dialer{})(t.Context(), "tcp", server.Listener.Addr().String())
		if (err == nil) != connects {
			t.Errorf("%s\n%v", text, err)
		}
		if err == nil {
			_ = conn.Close()
		}
	}
	if r, err := LoadRegistry(certificatestest.File(t, dir, "c", registryPrefix+ca[1:]), nil); err != nil || r.TLS == nil {
		t.Error("the registry's CA is not read:", err)
	}
}
