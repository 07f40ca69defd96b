package manual

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"kserver/cluster/configs"
)

// keysOfClients are settings of Kafka's clients and tools. The client settings that kserver's
// commands read are also broker keys.
var keysOfClients = strings.Fields(`
	enable.metrics.push group.instance.id group.protocol isolation.level processing.guarantee sasl.mechanism security.protocol
	batch.size linger.ms transactional.id transaction.timeout.ms bootstrap.servers socket.timeout.ms client.rack
	client.id fetch.min.bytes max.partition.fetch.bytes fetch.max.wait.ms partitioner.rack.aware auto.offset.reset
	auto.register.schemas normalize.schemas propagate.schema.tags sasl.oauthbearer.issuer.url sasl.oauthbearer.client.id
	basic.auth.credentials.source basic.auth.user.info bearer.auth.token schema.registry.ssl.truststore.location schema.registry.url`)

// features are what kserver cluster features shows.
var features = strings.Fields(`
	eligible.leader.replicas.version group.version kraft.version kserver.version metadata.version share.version
	streams.version transaction.version`)

// keysOfSubscriptions are those of client-metrics subscriptions.
var keysOfSubscriptions = []string{"interval.ms"}

// lookAlikes are not keys: they are filters of the console, values of the Helm chart, topics, a claim, a key of Kafka 3,
// and librdkafka's.
var lookAlikes = []string{
	"key.id", "header.source", "recovery.number", "dlq.jobs", "main.checkpoints.internal", "message.format.version", "connect.name",
	"sasl.mechanisms", "sasl.username", "sasl.password", "ssl.ca.location", "enable.ssl.certificate.verification", "auth.users",
	"realm_access.roles",
}

// isKey reports whether name is a configuration key of brokers, topics, groups or subscriptions.
func isKey(name string) bool {
	defs := slices.Concat(configs.FindKeys(name), configs.DynamicDefs())
	return slices.ContainsFunc(defs, func(d *configs.Def) bool { return d.Name == name }) ||
		slices.Contains(keysOfSubscriptions, name)
}

var (
	dotted = regexp.MustCompile(`^([a-z][a-z0-9_-]*(?:\.[a-z0-9_-]+)+)(?:=|$)`)
	// notKeys matches dotted names that are files, hosts, packages or functions.
	notKeys = regexp.MustCompile(`^org\.apache\.|\.(avsc|com|conf|crt|csr|d|deb|example|go|gz|html|io|json|key|keytab|` +
		`log|md|org|out|p12|pem|pid|properties|proto|rpm|scenario|service|sh|txt|yaml|yml)$`)
	// openPart matches the placeholders that the documentation uses in keys.
	openPart = regexp.MustCompile(`\b(NAME|PARAMETER|ID)\b`)
)

// Configuration keys that the documentation names exist.
func TestKeys(t *testing.T) {
	for _, p := range manual(t) {
		words := slices.Clone(p.spans)
		for _, b := range p.blocks {
			switch b.language {
			case "sh":
				found, _ := calls(b.text)
				for _, call := range found {
					if ours(call[0]) {
						words = append(words, call[1:]...)
					}
				}
			case "properties":
				settings, err := configs.ParseProperties(p.path, b.text)
				if err != nil {
					t.Errorf("%s:%d: %v", p.path, b.line, err)
				}
				for _, s := range settings {
					words = append(words, s.Key+"=")
				}
			}
		}
		for _, word := range words {
			m := dotted.FindStringSubmatch(openPart.ReplaceAllString(word, "x"))
			if m == nil || notKeys.MatchString(m[1]) || slices.Contains(lookAlikes, m[1]) {
				continue
			}
			if !isKey(m[1]) && !slices.Contains(keysOfClients, m[1]) && !slices.Contains(features, m[1]) {
				t.Errorf("%s: there is no key %s", p.path, m[1])
			}
		}
	}
}

var (
	metric    = regexp.MustCompile(`\bkserver_[a-z0-9_]*[a-z0-9]\b`)
	metricRow = regexp.MustCompile("(?m)^\\| `(kserver_[a-z0-9_]+)` \\| (\\w+)[: ]")
)

// Metrics that the documentation names are in the tables of docs/metrics.md, which are made from the code.
func TestMetrics(t *testing.T) {
	known := map[string]bool{}
	for _, row := range metricRow.FindAllStringSubmatch(pages(t, "docs/metrics.md")[0].text, -1) {
		known[row[1]] = true
		if row[2] == "histogram" {
			known[row[1]+"_bucket"], known[row[1]+"_sum"], known[row[1]+"_count"] = true, true, true
		}
	}
	if len(known) < 50 {
		t.Fatalf("docs/metrics.md has %d metrics", len(known))
	}
	for _, p := range manual(t) {
		for _, name := range metric.FindAllString(p.text, -1) {
			if !known[name] {
				t.Errorf("%s: there is no metric %s", p.path, name)
			}
		}
	}
}
