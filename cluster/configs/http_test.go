package configs

import (
	"fmt"
	"strings"
	"testing"
)

// Each case lists settings, and a part of the error, the notices or the resulting Registry.
func TestRegistrySettings(t *testing.T) {
	const (
		open     = "schema.registry.listeners=http://127.0.0.1:8081 "
		secure   = "schema.registry.listeners=https://:8081 "
		keystore = "ssl.keystore.type=PEM ssl.keystore.location=/k.pem ssl.truststore.location=/ca "
		mutual   = "listeners=SSL://:9092 ssl.client.auth=required " + keystore
		scram    = "listeners=PLAINTEXT://:9091,SASL_PLAINTEXT://:9092 sasl.enabled.mechanisms=SCRAM-SHA-512 "
		kerberos = "listeners=SASL_PLAINTEXT://:9092 sasl.enabled.mechanisms=GSSAPI listener.name.sasl_plaintext.gssapi.sasl.jaas.config=" +
			`com.sun.security.auth.module.Krb5LoginModule~required~useKeyTab=true~keyTab="/k"~principal="kafka/h@R"; `
		controller = "process.roles=controller node.id=1 controller.quorum.voters=1@h:9093 listeners=CONTROLLER://:9093 "
	)
	for _, c := range [][2]string{
		{open, "[PLAINTEXT] true"},
		{open + scram, "[PLAINTEXT SASL_PLAINTEXT] false"},
		{open + scram + "schema.registry.authentication.listeners=plaintext", "[PLAINTEXT] true"},
		{open + scram + "schema.registry.authentication.listeners=CONTROLLER", "CONTROLLER is not one of the broker's listeners"},
		{scram + "schema.registry.listeners=http://:8081", "passwords and tokens to :8081 unencrypted"},
		{open + mutual, "no client could authenticate"},
		{secure + mutual, "[SSL] false"},
		{open + kerberos, "no client could authenticate"},
		{secure + kerberos + keystore + "ssl.client.auth=required", "no client could authenticate"},
		{secure + kerberos + keystore + "listener.name.registry.ssl.client.auth=required", "[SASL_PLAINTEXT REGISTRY] false"},
		{secure, "uses https:// but has no certificate"},
		{secure + keystore + "listener.name.registry.ssl.truststore.location=/t", "truststore.location has no effect"},
		{secure + keystore + "listeners=REGISTRY://:1 listener.security.protocol.map=REGISTRY:SSL,CONTROLLER:SSL", "rename that listener"},
		{"schema.registry.authentication.listeners=PLAINTEXT", "has no effect: schema.registry.listeners is not set"},
		{"schema.registry.authentication.listeners=", "false}} []"},
		{secure + controller, "no effect on a dedicated controller"},
		{open + "console.listeners=http://:8081", "uses the same port"},
		{"schema.registry.listeners=ftp://:21", "does not begin with http:// or https://"},
	} {
		var settings []Setting
		for field := range strings.FieldsSeq(c[0]) {
			key, value, _ := strings.Cut(field, "=")
			settings = append(settings, FlagSetting(key, strings.ReplaceAll(value, "~", " ")))
		}
		b, err := ParseBroker(settings...)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(b.Registry, b.Notices)
		}
		if !strings.Contains(got, c[1]) {
			t.Errorf("%s:\n%s\nwant %s", c[0], got, c[1])
		}
	}
}
