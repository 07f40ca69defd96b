package configs

import (
	"fmt"
	"strings"
	"testing"
)

// TestSecrets sets every key that may hold a secret, and searches all output for the secret: errors,
// notices, the printed configuration and DescribeConfigs responses.
func TestSecrets(t *testing.T) {
	const secret = "hush-hush"
	keys := []string{"delegation.token.master.key", "ssl.keystore.pasword", "listener.name.ssl.sasl.jaas.confg", "config.providers.vault.token"}
	for _, d := range BrokerDefs() {
		if d.Sensitive() {
			keys = append(keys, d.Name)
			if perListener(d.Name) {
				keys = append(keys, "listener.name.ssl."+d.Name, "listener.name.plaintext."+d.Name)
			}
		}
	}
	if len(keys) < 20 {
		t.Fatalf("only %q", keys)
	}
	for _, listeners := range []string{"PLAINTEXT://:9092", "SSL://:9092", "SASL_SSL://:9092"} {
		for _, key := range keys {
			var shown strings.Builder
			base := []Setting{FlagSetting("listeners", listeners), FlagSetting("ssl.keystore.location", "keys.jks"), FlagSetting("ssl.keystore.password", "other")}
			b, err := ParseBroker(append(base, FlagSetting(key, secret))...)
			fmt.Fprintln(&shown, err)
			if err == nil {
				fmt.Fprintln(&shown, b.Notices)
				if err := b.Print(&shown, true); err != nil {
					t.Fatal(err)
				}
				live := NewLive(b)
				fmt.Fprintln(&shown, live.Update(nil, map[string]string{key: secret}), live.CheckDynamic(true, nil, nil, map[string]string{key: secret}))
				for _, e := range append(DescribeBroker(b), DescribeBroker(live.Current())...) {
					fmt.Fprintf(&shown, "%s=%s\n", e.Name, valueOf(e.Value))
					for _, s := range e.Synonyms {
						fmt.Fprintf(&shown, "%s=%s\n", s.Name, valueOf(s.Value))
					}
				}
			}
			for line := range strings.Lines(shown.String()) {
				if strings.Contains(line, secret) {
					t.Errorf("listeners=%s: %s", listeners, line)
				}
			}
		}
	}
}

func valueOf(value *string) string {
	if value == nil {
		return "null"
	}
	return *value
}

// TestWrittenVariables checks that a value with variables is shown unexpanded, unless that text itself
// contains a secret.
func TestWrittenVariables(t *testing.T) {
	variable := func(key, written, value string) Setting {
		s := FlagSetting(key, value)
		s.Written = written
		return s
	}
	b := mustParse(t, variable("broker.rack", "${env:RACK}-a", "r1-a"), variable("ssl.key.password", "${env:PW}", "hush"),
		variable("sasl.jaas.config", `password="also${env:PW}"`, `password="alsohush"`))
	var out strings.Builder
	if err := b.Print(&out, false); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"\nbroker.rack=${env:RACK}-a\n", "\nssl.key.password=${env:PW}\n", "\n#sasl.jaas.config=[hidden]\n"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, &out)
		}
	}
	if b.Rack != "r1-a" {
		t.Errorf("the rack is %q", b.Rack)
	}
	_, err := ParseBroker(variable("num.io.threads", "${env:N}", "hush"))
	if err == nil || strings.Contains(err.Error(), "hush") || !strings.Contains(err.Error(), "num.io.threads=${env:N}") {
		t.Error(err)
	}
}
