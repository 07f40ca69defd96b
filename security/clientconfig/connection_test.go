package clientconfig

import (
	"crypto/tls"
	"net"
	"strings"
	"testing"

	"kserver/security/certificates/certificatestest"
)

// TestLoad loads valid settings for each security protocol, and checks the errors for invalid ones.
func TestLoad(t *testing.T) {
	authority := certificatestest.New(t, "Ours")
	dir := t.TempDir()
	ca := certificatestest.File(t, dir, "ca.pem", authority.Certificate)
	pair := authority.Issue(t, "broker", nil, "127.0.0.1")
	own, err := tls.X509KeyPair([]byte(pair.Certificate), []byte(pair.Key))
	if err != nil {
		t.Fatal(err)
	}
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{own}})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_ = c.(*tls.Conn).Handshake()
			_ = c.Close()
		}
	}()
	trusted := "ssl.truststore.type=PEM\nssl.truststore.location=" + ca + "\n"
	const login = "sasl.mechanism=PLAIN\nconfig.providers=env\n" +
		`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="u" password="${env:PW}";` + "\n"
	for _, c := range []struct {
		text             string
		encrypted, login bool
		err              string
	}{
		{"group.id=x", false, false, ""},
		{"group.id=x\nsecurity.protocl=SSL", false, false, "c.properties:2: security.protocl is not a known setting"},
		{"security.protocol=SSL\n" + trusted, true, false, ""},
		{"security.protocol=sasl_ssl\n" + login + trusted, true, true, ""},
		{"security.protocol=SASL_PLAINTEXT\n" + login, false, true, ""},
		{"\nsecurity.protocol=TLS", false, false, `c.properties:2: security.protocol is "TLS"`},
		{"security.protocol=SASL_PLAINTEXT", false, false, "sasl.jaas.config is missing"},
		{"security.protocol=SASL_PLAINTEXT\nsasl.jaas.config=x", false, false, "c.properties:2: sasl.jaas.config does not start with one"},
		{"security.protocol=SSL\nssl.truststore.location=none\nssl.truststore.type=PEM", false, false, "c.properties:2: ssl.truststore.location cannot be used"},
		{"config.providers=env\nclient.id=${env:NONE}", false, false, "c.properties:2: client.id: ${env:NONE}"},
		{"config.providers=vault", false, false, "c.properties: config.providers.vault.class is"},
	} {
		got, err := Load(certificatestest.File(t, dir, "c.properties", c.text), []string{"PW=hush"})
		if c.err != "" || err != nil {
			if err == nil || c.err == "" || !strings.Contains(err.Error(), c.err) {
				t.Errorf("%s\n%v, want %q", c.text, err, c.err)
			}
			continue
		}
		if got.Encrypted() != c.encrypted || (got.Login != nil) != c.login {
			t.Errorf("%s\nencrypted %t, logs in %t", c.text, got.Encrypted(), got.Login != nil)
		}
		if c.encrypted {
			conn, err := got.Dial(&net.Dialer{})(t.Context(), "tcp", l.Addr().String())
			if err != nil {
				t.Errorf("%s\n%v", c.text, err)
				continue
			}
			_ = conn.Close()
		}
	}
}

func TestSectionKafkaClient(t *testing.T) {
	dir := t.TempDir()
	jaas := certificatestest.File(t, dir, "jaas.conf",
		"KafkaClient { org.apache.kafka.common.security.plain.PlainLoginModule required username=u password=p debug=true; };")
	file := certificatestest.File(t, dir, "c.properties", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN")
	c, err := Load(file, []string{"KAFKA_OPTS=-Djava.security.auth.login.config=" + jaas})
	if err != nil {
		t.Fatal(err)
	}
	if _, message, _ := c.Login.Authenticate(t.Context(), ""); string(message) != "\x00u\x00p" {
		t.Errorf("the client sends %q", message)
	}
	if len(c.Notices) != 1 || !strings.Contains(c.Notices[0], "option debug") {
		t.Errorf("notices: %q", c.Notices)
	}
}
