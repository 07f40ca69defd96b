package configs

import (
	"fmt"
	"strings"
	"testing"
)

// Each case lists settings, and a part of the error, the notices or the resulting Console.
func TestSignOnSettings(t *testing.T) {
	const (
		console = "console.listeners=http://127.0.0.1:9080 "
		signOn  = console + "console.oidc.client.id=ui console.oidc.client.secret=hunter2 console.oidc.scope=groups "
		tokens  = "listeners=IN://:9091,OUT://:9092 " +
			"listener.security.protocol.map=IN:SASL_PLAINTEXT,OUT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT " +
			"sasl.enabled.mechanisms=SCRAM-SHA-512 sasl.oauthbearer.jwks.endpoint.url=https://id/keys " +
			"listener.name.out.sasl.enabled.mechanisms=OAUTHBEARER"
		issuer    = " sasl.oauthbearer.expected.issuer=https://id "
		privateCA = "listener.name.out.oauthbearer.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule" +
			`~required~ssl.truststore.type="PEM"~ssl.truststore.location="/ca.pem";`
	)
	for _, c := range [][2]string{
		{console + tokens + issuer, "IN SCRAM-SHA-512 <nil>"},
		{signOn + tokens + issuer, "OUT OAUTHBEARER &{ui hunter2 groups https://id <nil>}"},
		{signOn + tokens + ",SCRAM-SHA-256" + issuer, "OUT SCRAM-SHA-256 &{ui"},
		{signOn + tokens + issuer + privateCA, "https://id 0x"},
		{signOn, "needs a listener that takes tokens"},
		{signOn + tokens + issuer + "console.authentication.listeners=IN", "needs a listener that takes tokens"},
		{signOn + tokens + " sasl.oauthbearer.allow.unverified.issuer=true", "needs an issuer, and listener OUT has none"},
		{signOn + tokens + " sasl.oauthbearer.expected.issuer=http://id", "is neither an https:// URL"},
		{console + "console.oidc.client.secret=hunter2", "console.oidc.client.secret has no effect: console.oidc.client.id is not set"},
		{"console.oidc.client.id=ui", "console.oidc.client.id has no effect: console.listeners is not set"},
	} {
		var settings []Setting
		for field := range strings.FieldsSeq(c[0]) {
			key, value, _ := strings.Cut(field, "=")
			settings = append(settings, FlagSetting(key, strings.ReplaceAll(value, "~", " ")))
		}
		b, err := ParseBroker(settings...)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintln(b.Console.Via, b.Console.Mechanism, b.Console.SignOn, b.Notices)
		}
		if !strings.Contains(got, c[1]) {
			t.Errorf("%s:\n%s\nwant %s", c[0], got, c[1])
		}
	}
}
