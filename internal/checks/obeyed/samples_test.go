//go:build e2e

package obeyed

import (
	"strings"
	"testing"

	"kserver/cluster/configs"
)

// samples are the values to try for keys with a special syntax, or with a default that otherValues
// cannot vary. They are only parsed: no address is contacted, and only the JAAS file is opened.
var samples = map[string][]string{
	"cordoned.log.dirs":                       {"*"},
	"advertised.listeners":                    {"PLAINTEXT://127.0.0.2:9092"},
	"authorizer.class.name":                   {""},
	"cluster.id":                              {"AAAAAAAAAAAAAAAAAAAAAg"},
	"cluster.initial.controllers":             {"1@127.0.0.1:9093"},
	"cluster.initial.scram.users":             {"SCRAM-SHA-512=[name=a,password=b]"},
	"console.authentication.listeners":        {"B"},
	"console.listeners":                       {"http://127.0.0.1:9080"},
	"controller.quorum.bootstrap.servers":     {"127.0.0.1:9093"},
	"controller.quorum.voters":                {"1@127.0.0.1:9093"},
	"follower.replication.throttled.replicas": {"*"},
	"group.consumer.assignors":                {"range"},
	"inter.broker.listener.name":              {"SSL"},
	"java.security.auth.login.config":         {"testdata/jaas.conf"},
	"leader.replication.throttled.replicas":   {"*"},
	"listener.security.protocol.map":          {"SASL_SSL:SASL_PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT"},
	"listeners":                               {"PLAINTEXT://127.0.0.2:9094"},
	"log.max.open.files":                      {"100"},
	"match":                                   {"client_id=a"},
	"max.connections.per.ip.overrides":        {"127.0.0.1:5"},
	"profiles.socket":                         {"/run/profiles.sock"},
	"metrics.listeners":                       {"http://127.0.0.1:9404"},
	"process.roles":                           {"controller"},
	"queued.max.request.bytes":                {"1000000000"},
	"remote.log.storage.url":                  {"file:///other"},
	"replica.selector.class":                  {"org.apache.kafka.common.replica.RackAwareReplicaSelector"},
	"sasl.enabled.mechanisms":                 {"SCRAM-SHA-512"},
	"sasl.jaas.config":                        {scramLogin},
	"sasl.kerberos.principal.to.local.rules":  {"RULE:[1:$1]"},
	"sasl.mechanism.controller.protocol":      {"SCRAM-SHA-256"},
	"sasl.mechanism.inter.broker.protocol":    {"SCRAM-SHA-256"},
	"sasl.oauthbearer.jwks.endpoint.url":      {"file:///other"},
	"sasl.oauthbearer.token.endpoint.url":     {"https://127.0.0.1/other"},
	"share.auto.offset.reset":                 {"earliest", "by_duration:PT1H"},
	"ssl.cipher.suites":                       {"TLS_AES_128_GCM_SHA256"},
	"ssl.enabled.protocols":                   {"TLSv1.3"},
	"ssl.endpoint.identification.algorithm":   {""},
	"ssl.keystore.type":                       {"PKCS12"},
	"ssl.principal.mapping.rules":             {"RULE:^CN=(.*)$/$1/"},
	"ssl.protocol":                            {"TLSv1.2"},
	"ssl.truststore.type":                     {"PKCS12"},
	"super.users":                             {"User:admin"},

	"schema.registry.authentication.listeners": {"PLAINTEXT"},
	"schema.registry.listeners":                {"http://127.0.0.1:8081"},
}

const scramLogin = `org.apache.kafka.common.security.scram.ScramLoginModule required username="u" password="p";`

// surroundings are the sets of other settings with which each key is tried, because some keys have
// an effect only together with others.
var surroundings = []settings{
	{},
	{ofBroker: {"controller.quorum.voters": "1@127.0.0.1:9093"}, ofGroup: everyGroupNumber("2147483647")},
	{ofGroup: everyGroupNumber("")},
	{ofBroker: {"schema.registry.listeners": "http://127.0.0.1:8081", "listeners": "PLAINTEXT://:9092,B://:9094",
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,B:PLAINTEXT", "console.listeners": "http://127.0.0.1:9081"}},
	{ofTopic: {"compression.type": "gzip"}},
	{ofTopic: {"compression.type": "lz4"}},
	{ofTopic: {"compression.type": "zstd"}},
	{ofTopic: {"confluent.key.schema.validation": "true", "confluent.value.schema.validation": "true"}},
	{
		ofBroker: {
			"remote.log.storage.url": "file:///bucket", "remote.log.storage.access.key.id": "id",
			"remote.log.storage.secret.access.key": "secret",
		},
		ofTopic: {"remote.storage.enable": "true"},
	},
	{ofBroker: {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}, ofAuthorizer: {"super.users": "User:a"}},
	{ofBroker: {
		"listeners": "SSL://127.0.0.1:9092", "listener.security.protocol.map": "SSL:SSL,CONTROLLER:SSL", "ssl.keystore.type": "PEM",
		"ssl.keystore.key": "key", "ssl.keystore.certificate.chain": "chain", "ssl.truststore.type": "PEM",
	}},
	{ofBroker: {
		"listeners":                      "SASL_SSL://127.0.0.1:9092,SSL://127.0.0.1:9094,CONTROLLER://127.0.0.1:9093",
		"listener.security.protocol.map": "SASL_SSL:SASL_SSL,SSL:SSL,CONTROLLER:SASL_PLAINTEXT",
		"ssl.keystore.location":          "keys", "ssl.keystore.password": "p", "ssl.truststore.location": "trust", "ssl.crl.location": "crl",
		"sasl.enabled.mechanisms":            "OAUTHBEARER,SCRAM-SHA-256,GSSAPI",
		"sasl.oauthbearer.jwks.endpoint.url": "file:///keys", "sasl.oauthbearer.expected.audience": "kafka",
		"sasl.oauthbearer.expected.issuer":              "us",
		"sasl.oauthbearer.token.endpoint.url":           "https://127.0.0.1/token",
		"sasl.oauthbearer.client.credentials.client.id": "id", "sasl.oauthbearer.client.credentials.client.secret": "secret",
		"sasl.jaas.config": `com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true keyTab="k" principal="kafka/h@R";`,

		"listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config":   scramLogin,
		"listener.name.controller.scram-sha-256.sasl.jaas.config": scramLogin,
	}},
	{ofBroker: {
		"listeners": "SASL_PLAINTEXT://127.0.0.1:9092", "listener.security.protocol.map": "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"sasl.enabled.mechanisms": "SCRAM-SHA-256",
	}},
	{ofBroker: {
		"listeners": "SASL_PLAINTEXT://127.0.0.1:9092", "sasl.enabled.mechanisms": "OAUTHBEARER",
		"sasl.oauthbearer.jwks.endpoint.url": "file:///keys", "sasl.oauthbearer.expected.issuer": "https://127.0.0.1",
		"console.listeners": "http://127.0.0.1:9081", "console.oidc.client.id": "console",
	}},
}

// everyGroupNumber sets every numeric group setting to the value, or to its minimum for "", so that
// the broker's bounds apply.
func everyGroupNumber(value string) map[string]string {
	out := make(map[string]string)
	for _, d := range configs.GroupDefs() {
		if out[d.Name] = value; d.Type != configs.Int {
			delete(out, d.Name)
		} else if value == "" {
			out[d.Name], _, _ = strings.Cut(strings.TrimPrefix(d.Valid.String(), "["), ",")
		}
	}
	return out
}

func TestSurroundingsAreValid(t *testing.T) {
	for _, s := range surroundings {
		if s.typed() == nil {
			t.Errorf("cluster/configs refuses %v: correct these surroundings", s)
		}
	}
}
