package configs

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"kserver/internal/lazy"
)

// vendorPrefixes are the prefixes of keys that other distributions of Kafka and their plugins add.
var vendorPrefixes = []string{
	"confluent.", "kafka.rest.", "ldap.", // Confluent Platform
	"strimzi.", "opa.authorizer.", "cruise.control.", "client.quota.callback.static.", "prometheus.metrics.reporter.", // Strimzi
	"msk.", "aws.", "remote.log.msk.", // Amazon MSK
	"aiven.", "redpanda.", "automq.", "ranger.",
	"kafka.metrics.", "kafka.csv.metrics.", "kafka.http.metrics.", "kafka.timeline.metrics.", "kafka.ganglia.metrics.",
	"external.kafka.metrics.", "metrics.jmx.", // metrics reporters
}

// vendorKeys are the vendor keys that have no such prefix.
var vendorKeys = []string{"enable.fips", "broker.interceptor.class", "elasticstream.enable", "kraft.version", bitnamiLogs}

// bitnamiLogs is where Bitnami's chart puts the server's own log files. It is also an easy misspelling of log.dirs.
const bitnamiLogs = "logs.dir"

const noteVendor = "it belongs to another distribution of Kafka, or to a plugin"

// safeguards are the vendor keys that enable a protection, each with what would be lost by ignoring
// it. They are refused unless their value turns the feature off.
var safeguards = []struct {
	keys func() *regexp.Regexp
	loss string
}{
	{lazy.Regexp(`authoriz|rbac|^ranger\.|^confluent\.metadata\.bootstrap\.servers$`),
		"its access control would not be enforced; use " + standardAuthorizer},
	{lazy.Regexp(`^confluent\.security\.event\.(router\.config|logger\.(authentication\.)?enable)$|\.audit\.`),
		"its audit log would not be written; use audit.log"},
	{lazy.Regexp(`encrypt`), "data would not be encrypted; encrypt the disks"},
	{lazy.Regexp(`fips|\.approved\.mode\.`), "ciphers would not be restricted; use ssl.cipher.suites"},
	{lazy.Regexp(`^ldap\.|authenticat|multitenant|\.require\.|\.ip\.filter|\.(crl|ocsp)(\.|$)`), "its client checks would not run"},
	{lazy.Regexp(`placement`), "replicas would be placed without these constraints; use broker.rack"},
	{lazy.Regexp(`validat|interceptor|\.topic\.policy\.`), "records and requests would not be validated"},
	{lazy.Regexp(`^confluent\.tier\.(enable|feature)$|^elasticstream\.enable$`), "records in remote storage could not be read"},
}

// auxiliary matches the keys of a vendor's auxiliary services. These services do not run in kserver,
// so ignoring their keys loses no protection.
var auxiliary = lazy.Regexp(
	`^(kafka\.rest|cruise\.control|client\.quota|confluent\.(metadata\.server|http|telemetry|license|balancer))\.|metrics\.`)

// vendorKey defines a key of another vendor, with or without a listener prefix. Its value may be a secret.
func vendorKey(key string) (*Def, bool) {
	base := key
	if rest, ok := strings.CutPrefix(key, listenerPrefix); ok {
		_, base, _ = strings.Cut(rest, ".")
	}
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(base, prefix) }
	if !slices.ContainsFunc(vendorPrefixes, hasPrefix) && !slices.Contains(vendorKeys, base) {
		return nil, false
	}
	for _, s := range safeguards {
		if s.keys().MatchString(base) && !auxiliary().MatchString(base) {
			note := "it belongs to another distribution of Kafka, and " + s.loss + ". Delete the key to run without it"
			return refused(Password, key, null, nil, ReadOnly, note, ""), true
		}
	}
	return inert(Password, key, null, nil, ReadOnly, noteVendor, ""), true
}

// switchedOff reports whether the value of a vendor key enables nothing that kserver lacks.
func switchedOff(key, text string) bool {
	if strings.HasSuffix(key, ".access.rule.providers") { // Kafka's own ACLs are enforced
		return !slices.ContainsFunc(splitList(text), func(provider string) bool { return provider != "KRAFT_ACL" })
	}
	text = strings.ToLower(trim(text))
	return text == "" || text == "false" || text == "none"
}

// maxVendorKeysNamed bounds the length of the warning.
const maxVendorKeysNamed = 20

// takeVendorKeys refuses the safeguards of other vendors, and adds one notice for all their other
// keys. It returns the remaining settings.
func (p *parser) takeVendorKeys(settings []Setting) (rest []Setting) {
	hasDirs := slices.ContainsFunc(settings, func(s Setting) bool { return s.Key == "log.dirs" || s.Key == "log.dir" })
	var ignored []string
	for _, s := range settings {
		d, ok := vendorKey(s.Key)
		if _, kafkas := brokerTable.byName[s.Key]; kafkas || !ok {
			rest = append(rest, s)
			continue
		}
		switch {
		case s.Key == bitnamiLogs && !hasDirs:
			p.problems = append(p.problems, unknownKey(s))
		case d.Support == Refused && !switchedOff(s.Key, s.Value):
			p.problem(s, "is not supported", d.Note)
		default:
			ignored = append(ignored, s.Key)
		}
	}
	if len(ignored) > 0 {
		names := strings.Join(ignored[:min(len(ignored), maxVendorKeysNamed)], ", ")
		if more := len(ignored) - maxVendorKeysNamed; more > 0 {
			names += fmt.Sprintf(" and %d more", more)
		}
		p.notices = append(p.notices, "keys of other distributions of Kafka, or of plugins, have no effect: "+names)
	}
	return rest
}
