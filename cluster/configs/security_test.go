package configs

import (
	"fmt"
	"strings"
	"testing"
)

// TestListenerScope checks that a per-listener value overrides the common one, and a per-mechanism
// value overrides both. The listener name is case-insensitive.
func TestListenerScope(t *testing.T) {
	b := mustParse(t, FlagSetting("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,INSIDE:PLAINTEXT"),
		FlagSetting("sasl.jaas.config", "common"), FlagSetting("ssl.client.auth", "required"),
		FlagSetting("listener.name.INSIDE.sasl.jaas.config", "inside"),
		FlagSetting("listener.name.inside.scram-sha-256.sasl.jaas.config", "scram"),
		FlagSetting("listener.name.inside.ssl.client.auth", "none"))
	inside, outside := forListener(b.values, "INSIDE"), forListener(b.values, "PLAINTEXT")
	for _, c := range []struct {
		from      scope
		key, want string
	}{
		{outside, "ssl.client.auth", "required"}, {inside, "ssl.client.auth", "none"},
		{outside, "sasl.jaas.config", "common"}, {inside, "sasl.jaas.config", "inside"},
		{inside.forMechanism("SCRAM-SHA-256"), "sasl.jaas.config", "scram"}, {inside.forMechanism("PLAIN"), "sasl.jaas.config", "inside"},
		{inside, "ssl.keystore.location", ""}, {inside, "ssl.protocol", "TLSv1.3"},
	} {
		if got := c.from.text(c.key); got != c.want {
			t.Errorf("%q %s is %q, want %q", c.from.prefixes, c.key, got, c.want)
		}
	}
}

// TestDescribeListenerKeys checks that a per-listener value is described with the common value after
// it, as in Kafka 4.3.1.
func TestDescribeListenerKeys(t *testing.T) {
	b := mustParse(t, FlagSetting("listener.name.plaintext.max.connections", "500"), FlagSetting("listener.name.plaintext.plain.sasl.jaas.config", "x"))
	for _, e := range DescribeBroker(b) {
		var got string
		for _, s := range e.Synonyms {
			got += fmt.Sprintf("%d:%s=%s ", s.Source, s.Name, valueOf(s.Value))
		}
		want := map[string]string{
			"listener.name.plaintext.max.connections":        "4:listener.name.plaintext.max.connections=500 5:max.connections=2147483647 ",
			"listener.name.plaintext.plain.sasl.jaas.config": "4:listener.name.plaintext.plain.sasl.jaas.config=null ",
		}[e.Name]
		if (want != "" || strings.HasPrefix(e.Name, "listener.name.")) && got != want {
			t.Errorf("%s: %s", e.Name, got)
		}
	}
}
