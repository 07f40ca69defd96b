package certificatestest

import "testing"

// Password is the password of alice, the only user of Listener.
const Password = "hush-alice"

const plain = "org.apache.kafka.common.security.plain.PlainLoginModule required "

// Listener returns broker settings (alternating names and values) for a single SASL_SSL listener, and
// a properties file with which clients connect to it.
func Listener(t testing.TB) (settings []string, client string) {
	t.Helper()
	a, dir := New(t, "Authority"), t.TempDir()
	pair := a.Issue(t, "broker", nil, "127.0.0.1")
	settings = []string{
		"listeners", "SASL_SSL://127.0.0.1:0", "sasl.enabled.mechanisms", "PLAIN", "sasl.mechanism.inter.broker.protocol", "PLAIN",
		"listener.name.sasl_ssl.plain.sasl.jaas.config", plain + `username="alice" password="` + Password + `" user_alice="` + Password + `";`,
		"ssl.keystore.type", "PEM", "ssl.keystore.location", File(t, dir, "broker.pem", pair.Key, pair.Certificate),
		"ssl.truststore.type", "PEM", "ssl.truststore.location", File(t, dir, "ca.pem", a.Certificate),
	}
	return settings, File(t, dir, "client.properties", "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\n",
		"sasl.jaas.config="+plain+`username="alice" password="`+Password+`";`, "\nssl.truststore.type=PEM\nssl.truststore.location="+dir+"/ca.pem\n")
}
