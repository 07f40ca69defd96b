package configs

import (
	"fmt"
	"strings"

	"kserver/internal/properties"
	"kserver/security/sasl"
)

// unusedProperties are the prefixes of security-related JVM system properties that have no effect
// in kserver, each with a hint on what to do instead. The first match wins.
var unusedProperties = []struct{ prefix, hint string }{
	{"javax.net.ssl.trustStore", "set ssl.truststore.* for listeners, and as options of OAuthBearerLoginModule for the identity provider"},
	{"javax.net.ssl.keyStore", "set ssl.keystore.*"},
	{"jdk.tls.", "set ssl.enabled.protocols and ssl.cipher.suites"},
	{"java.security.krb5.", "configure realms and their KDCs in krb5.conf"},
	{"http.proxy", "set HTTP_PROXY"},
	{"https.proxy", "set HTTPS_PROXY"},
	{"org.apache.kafka.sasl.oauthbearer.allowed.", "these URLs can only be set in the node's static configuration"},
	{"java.security.", noJVM},
	{"javax.net.", noJVM},
	{"javax.security.", noJVM},
	{"jdk.certpath.", noJVM},
	{"jdk.security.", noJVM},
	{"sun.security.", noJVM},
	{"com.sun.net.ssl.", noJVM},
	{"com.sun.security.", noJVM},
	{"org.apache.kafka.", noJVM},
}

const noJVM = "kserver does not run on a JVM"

// javaSettings returns the settings that Kafka reads as system properties, from KAFKA_OPTS and
// similar variables. The notices list the other security-related properties, without their values.
func javaSettings(environ []string) (settings []Setting, notices []string) {
	system := properties.System(environ)
	for _, name := range sortedKeys(system) {
		property := system[name]
		if name == sasl.JAASFileKey || name == sasl.Krb5ConfKey {
			settings = append(settings, Setting{Key: name, Value: property.Value, Layer: FromEnvironment, Where: property.Variable})
			continue
		}
		for _, unused := range unusedProperties {
			if strings.HasPrefix(name, unused.prefix) {
				notices = append(notices, fmt.Sprintf("%s: -D%s has no effect: %s", property.Variable, name, unused.hint))
				break
			}
		}
	}
	return settings, notices
}
