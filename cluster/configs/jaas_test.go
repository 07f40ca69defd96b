package configs

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const (
	plainModule = "org.apache.kafka.common.security.plain.PlainLoginModule required "
	scramModule = "org.apache.kafka.common.security.scram.ScramLoginModule required "
	oauthModule = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required "
)

// parseWithJAAS parses a node with the SASL listeners A and B whose KAFKA_OPTS name a JAAS file.
func parseWithJAAS(t *testing.T, jaas string, more ...string) (*Broker, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "jaas.conf")
	if err := os.WriteFile(path, []byte(jaas), 0o600); err != nil {
		t.Fatal(err)
	}
	settings, _ := ParseEnvironment(append([]string{
		"KAFKA_OPTS=-Xmx1g -Djava.security.auth.login.config=" + path, "KAFKA_LISTENERS=A://127.0.0.1:9092,B://127.0.0.1:9094",
		"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:SASL_PLAINTEXT,B:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", "KAFKA_INTER_BROKER_LISTENER_NAME=A",
		"KSERVER_SASL_ENABLED_MECHANISMS=PLAIN",
	}, more...))
	return ParseBroker(settings...)
}

func TestJAASFile(t *testing.T) {
	const common = "// brokers\r\nKafkaServer{\r\n" + plainModule + `username="n" password="}" user_a="1" /* user_x="2" */;` + "\n" +
		scramModule + ";" + plainModule + `user_a="3" "user_b@c"="4";};` + "\nClient { org.apache.zookeeper.Digest required; };"
	const ofB, users = `b.KafkaServer { ` + plainModule + `user_own="5"; };`, "map[a:1 b@c:4]"
	for name, c := range map[string]struct {
		file, variable string
		a, b           string
	}{
		"one section for all":     {common, "", users, users},
		"a listener's section":    {common + ofB, "", users, "map[own:5]"},
		"a line of the mechanism": {common + ofB, "KAFKA_LISTENER_NAME_B_PLAIN_SASL_JAAS_CONFIG=" + plainModule + "user_l=6;", users, "map[l:6]"},
		"a line without prefix":   {ofB, "KAFKA_SASL_JAAS_CONFIG=" + plainModule + "user_l=6;", "map[l:6]", "map[own:5]"},
	} {
		b, err := parseWithJAAS(t, c.file, c.variable)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		for listener, want := range map[string]string{"A": c.a, "B": c.b} {
			if got := fmt.Sprint(b.Network.Security[listener].SASL.Mechanisms[0].Passwords); got != want {
				t.Errorf("%s: listener %s has %s, want %s", name, listener, got, want)
			}
		}
	}
	b, err := parseWithJAAS(t, common, "KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL=SCRAM-SHA-256")
	if err != nil || b.Network.Security["A"].Login == nil {
		t.Errorf("SCRAM does not log in with the user of the section: %v", err)
	}
}

func TestWrongJAASFile(t *testing.T) {
	for file, want := range map[string]string{
		"kafkaserver { " + plainModule + "user_a=hush; };":      `has no section a.KafkaServer or KafkaServer, only ["kafkaserver"]`,
		"KafkaServer { " + plainModule + "user_a=hush; }":       `does not end with "};"`,
		"KafkaServer { " + plainModule + "user_a=hush };":       "does not end with a semicolon",
		"KafkaServer { " + plainModule + `user_a="${hush}"; };`: "in the option user_a",
		"KafkaServer {}; KafkaServer {};":                       "has the section KafkaServer twice",
		"KafkaServer { " + scramModule + "user_a=hush; };":      "has no PLAIN users",
		plainModule + "user_a=hush;":                            "at the start of section 1",
	} {
		if _, err := parseWithJAAS(t, file); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("%s: %v, want %s", file, err, want)
		}
	}
}

func TestUnusedJAASOptionsAreNamed(t *testing.T) {
	b, err := parseWithJAAS(t, "KafkaServer {"+plainModule+"user_a=hush userName=hush;"+scramModule+"user_b=hush; com.example.LDAP optional;"+
		oauthModule+`ssl.truststore.location=ca ssl.provider=hush unsecuredValidatorRequiredScope=hush;
		com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab=k principal=p useTicketCache=true; };`,
		"KSERVER_SASL_ENABLED_MECHANISMS=PLAIN,SCRAM-SHA-256,OAUTHBEARER,GSSAPI",
		"KAFKA_SASL_OAUTHBEARER_JWKS_ENDPOINT_URL=https://127.0.0.1/keys",
		"KAFKA_SASL_OAUTHBEARER_EXPECTED_ISSUER=us")
	if err != nil {
		t.Fatal(err)
	}
	notices := strings.Join(b.Notices, "\n")
	for name, want := range map[string]int{
		"userName": 1, "user_b": 1, "com.example.LDAP": 1, "ssl.provider": 1, "unsecuredValidatorRequiredScope": 1, "useTicketCache": 1,
		"hush": 0, "user_a": 0, "ssl.truststore.location": 0, "storeKey": 0,
	} {
		if got := strings.Count(notices, name); got != want {
			t.Errorf("%s is named %d times in\n%s", name, got, notices)
		}
	}
	if tls := b.Network.Security["A"].SASL.Mechanisms[2].OAuth.Keys.TLS; tls == nil || tls.Trust.Location != "ca" {
		t.Errorf("the provider is reached with %+v", tls)
	}
}

func TestJavaOptions(t *testing.T) {
	settings, notices := ParseEnvironment([]string{
		`KAFKA_OPTS="-Djava.security.krb5.conf=/k -Dfile.encoding=UTF-8 -Djavax.net.ssl.trustStorePassword=hush"`,
		"JAVA_TOOL_OPTIONS=-Djava.security.krb5.conf=/overridden",
	})
	if want := (Setting{Key: "java.security.krb5.conf", Value: "/k", Layer: FromEnvironment, Where: "KAFKA_OPTS"}); len(settings) != 1 || settings[0] != want {
		t.Errorf("settings: %+v", settings)
	}
	if len(notices) != 1 || !strings.Contains(notices[0], "trustStorePassword has no effect") || strings.Contains(notices[0], "hush") {
		t.Errorf("notices: %q", notices)
	}
}
