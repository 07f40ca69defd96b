package configs

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// writeData makes dir look like the log directory of a node that has run.
func writeData(t *testing.T, dir string) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "meta.properties"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
}

func parseText(t *testing.T, text string) (*Broker, error) {
	t.Helper()
	settings, err := ParseProperties("server.properties", text)
	if err != nil {
		t.Fatal(err)
	}
	return ParseBroker(settings...)
}

// Data excuses no mistake.
func TestMistakesOnNodeWithData(t *testing.T) {
	t.Chdir(t.TempDir())
	writeData(t, "kserver-data")
	for text, want := range map[string]string{
		"log.dirs=kserver-data # x":                          causeComment,
		"log.dirs=kserver-data,b # x":                        causeComment,
		"metadata.log.dir=~/m":                               causeTilde,
		"log.journal.dir=~/j":                                causeTilde,
		"listeners=PLAINTEXT://:9092 # x":                    causeComment,
		"log.retention.hours=1000 # x":                       causeComment,
		"broker.rack=a # x\nlog.retention.ms=0":              "log.retention.ms=0",
		"super.users=User:admin #;User:ops":                  causeComment,
		"log.flush.interval.ms=1s":                           "log.flush.interval.ms=1s",
		"broker.rack=a # x":                                  causeComment,
		"connections.max.idle.ms=0":                          "connections.max.idle.ms=0",
		"broker.rak=a":                                       "unknown configuration key",
		`authorizer.class.name="` + standardAuthorizer + `"`: causeQuotes,
	} {
		if _, err := parseText(t, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

// These files only resemble mistakes and unsafe settings.
func TestRightFilesOnNodeWithData(t *testing.T) {
	t.Chdir(t.TempDir())
	writeData(t, "kserver-data")
	const oauth = "listeners=SASL_PLAINTEXT://:9092\nsasl.enabled.mechanisms=OAUTHBEARER\nsasl.oauthbearer.expected.audience=kafka\n" +
		"sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;\n" +
		"sasl.oauthbearer.jwks.endpoint.url=file:///keys-that-are-not-there-yet\n"
	for _, text := range []string{
		"log.dirs=kserver-data\n # x",
		"broker.rack=a#1",
		"ssl.key.password=a # x",
		"ssl.client.auth=required", // no listener has TLS
		oauth + "sasl.oauthbearer.expected.issuer=https://login.example.org",
		oauth + "sasl.oauthbearer.allow.unverified.issuer=true",
	} {
		if _, err := parseText(t, text); err != nil {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestBootstrapServerWithListenerName(t *testing.T) {
	b, err := parseText(t, "process.roles=broker\ncontroller.quorum.bootstrap.servers=CONTROLLER://a:9093")
	if err != nil || !slices.Equal(b.Quorum.Bootstrap, []Address{{Host: "a", Port: 9093}}) {
		t.Errorf("%+v, %v", b, err)
	}
}

func TestSettingsForKafka3(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, text := range []string{
		"listeners=PLAINTEXT://:1,\nadvertised.listeners=PLAINTEXT://a:1, ,", "log.dirs=a,b,", "process.roles=broker,controller,",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,", "max.connections.per.ip.overrides=10.0.0.1:5,",
		"log.cleanup.policy=compact,", "metrics.listeners=http://:1,", "cluster.initial.scram.users=SCRAM-SHA-256=[name=a,password=b],",
		"unstable.api.versions.enable=true", "unstable.feature.versions.enable=true",
	} {
		if _, err := parseText(t, text); err != nil {
			t.Error(err)
		}
	}
	if _, err := parseText(t, "log.cleanup.policy=,"); err == nil {
		t.Error("a comma counts as the empty list")
	}
	for range 2 { // the node must also restart
		b, err := parseText(t, "authorizer.class.name=kafka.security.authorizer.AclAuthorizer")
		if err != nil || b.Authorizer == nil || !strings.Contains(strings.Join(b.Notices, ""), "ZooKeeper") {
			t.Error("no authorizer, or no notice:", err)
		}
		writeData(t, "kserver-data")
	}
}
