package certificates

import (
	"bytes"
	"log/slog"
	"os"
	"strings"
	"testing"
)

// TestOneFileForKeysAndTrust reads the stores of testdata/make.sh, each as key store and as trust store.
func TestOneFileForKeysAndTrust(t *testing.T) {
	const secret = "store secret"
	for _, c := range []struct{ file, password, keyPassword string }{
		{"keys.p12", secret, ""}, {"keys.p12", secret, "ignored by keytool"}, {"keys.jks", secret, "key secret"},
		{"openssl.p12", secret, ""}, {"legacy.p12", secret, ""}, {"open.p12", secret, ""}, {"several.p12", secret, ""},
		{"empty.p12", "", ""}, {"legacy-empty.p12", "", ""}, {"java-empty.p12", "", ""}, {"empty.jks", "", ""},
		{"two-passwords.p12", secret, "key secret"}, {"umlaut.p12", "geheimnüs", ""}, {"umlaut.jks", "geheimnüs", ""},
	} {
		t.Run(c.file, func(t *testing.T) {
			store := open(t, Options{}, settings{"keystore.type", "PKCS12", "key.password", c.keyPassword,
				"keystore.location", "testdata/" + c.file, "keystore.password", c.password,
				"truststore.location", "testdata/" + c.file, "truststore.password", c.password})
			connect(t, store.Server(), store.Client("broker.example.org"))
			if chain := store.current.Load().own.Certificate; len(chain) != 2 {
				t.Errorf("the chain has %d certificates", len(chain))
			}
		})
	}
}

// TestTrustedCertificates checks which certificates of a store are trusted, and what is logged about the rest.
func TestTrustedCertificates(t *testing.T) {
	content := func(name string) string {
		text, err := os.ReadFile("testdata/" + name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	bundle := func(text string) settings { return settings{"truststore.type", "PEM", "truststore.certificates", text} }
	windows := "\ufeff" + strings.ReplaceAll(content("ca.pem"), "\n", "\r\n")
	for name, c := range map[string]struct {
		settings     settings
		trusted, log string
	}{
		"odd authorities":  {bundle(content("odd.pem") + content("ca.pem")), "Negative,Test Authority", "certificate 2: x509"},
		"byte order marks": {bundle(windows + windows), "Test Authority,Test Authority", ""},
		"an older label":   {bundle(strings.ReplaceAll(content("ca.pem"), "CERTIFICATE", "X509 CERTIFICATE")), "Test Authority", ""},
		"the chain of a key": {
			settings{"truststore.location", "testdata/empty.p12"}, "broker.example.org", "CN=Test Authority is not marked as trusted",
		},
	} {
		var log bytes.Buffer
		var names []string
		for _, trusted := range open(t, Options{Logger: slog.New(slog.NewTextHandler(&log, nil))}, c.settings).current.Load().trusted {
			names = append(names, trusted.Subject.CommonName)
		}
		if got := strings.Join(names, ","); got != c.trusted || !strings.Contains(log.String(), c.log) {
			t.Errorf("%s: trusts %s; the log has %q", name, got, &log)
		}
	}
}
