package configs

import "strings"

// FindKeys returns the broker, topic and group keys named text. If there are none, it returns all
// keys whose name contains text.
func FindKeys(text string) (defs []*Def) {
	vendors, mayBeVendors := vendorKey(text) // any name with a vendor's prefix is one, so it counts only if nothing else matches
	if d, ok := findDef(text); ok && !mayBeVendors {
		defs = append(defs, d)
	}
	for _, t := range []*table{topicTable, groupTable} {
		if d, ok := t.byName[text]; ok {
			defs = append(defs, d)
		}
	}
	if len(defs) > 0 {
		return defs
	}
	for _, t := range []*table{brokerTable, dynamicTable, authorizerTable, topicTable, groupTable} {
		for _, d := range t.sorted {
			if strings.Contains(d.Name, text) {
				defs = append(defs, d)
			}
		}
	}
	if len(defs) == 0 && mayBeVendors {
		return []*Def{vendors}
	}
	return defs
}

// findDef returns the definition of a key that may appear in a broker's configuration: a key of the
// table, a key that Kafka 4 removed, an authorizer key, a vendor key, or a key of a prefix family.
func findDef(key string) (*Def, bool) {
	if d, ok := brokerTable.byName[key]; ok {
		return d, true
	}
	if hint, ok := removedKeys[key]; ok {
		return &Def{Name: key, Type: removedType(key), Support: Inert, Note: noteRemoved + "; " + hint}, true
	}
	if d, ok := authorizerTable.byName[key]; ok {
		return d, true
	}
	if d, ok := vendorKey(key); ok {
		return d, true
	}
	for _, f := range families {
		rest, ok := strings.CutPrefix(key, f.prefix)
		if !ok || rest == "" {
			continue
		}
		if f.define == nil {
			return &Def{Name: key, Type: Password, Support: Inert, Note: f.note}, true
		}
		return f.define(key)
	}
	return nil, false
}

// removedType returns the type of a removed key. Keys that held secrets get Password, which hides
// the value.
func removedType(key string) Type {
	if strings.Contains(key, "secret") || key == "delegation.token.master.key" {
		return Password
	}
	return String
}

// family is a set of keys that share a prefix. If define is nil, the values may hold secrets and are
// never shown.
type family struct {
	prefix string
	note   string
	define func(key string) (*Def, bool)
}

var families = []family{
	{prefix: listenerPrefix, define: listenerKey},
	{prefix: "config.providers.", define: providerKey},
	{prefix: "rsm.config.", note: noteRemotePlugin},
	{prefix: "rlmm.config.", note: noteRemotePlugin},
	{prefix: "metrics.context.", note: noteMetrics},
	{prefix: "zookeeper.", note: noteRemoved + "; ZooKeeper is no longer used; delete the key"},
}

// providerKey defines config.providers.NAME.class and config.providers.NAME.param.PARAMETER. Other
// keys with that prefix may hold secrets.
func providerKey(key string) (*Def, bool) {
	_, rest, _ := strings.Cut(strings.TrimPrefix(key, "config.providers."), ".")
	if rest != "class" && !strings.HasPrefix(rest, "param.") {
		return inert(Password, key, null, nil, ReadOnly, noteProvider, ""), true
	}
	return obeyed(String, key, null, nil, ReadOnly, "Class or parameter of a provider in config.providers."), true
}

// removedKeys are the keys of Kafka 3 and earlier that Kafka 4 removed, each with a hint on what to
// do instead. Kafka 4 ignores them. kserver does too, and adds a notice.
var removedKeys = map[string]string{
	"advertised.host.name":                    "use advertised.listeners",
	"advertised.port":                         "use advertised.listeners",
	"auto.include.jmx.reporter":               "delete the key",
	"broker.id.generation.enable":             "set node.id",
	"control.plane.listener.name":             "delete the key",
	"controlled.shutdown.max.retries":         "delete the key",
	"controlled.shutdown.retry.backoff.ms":    "delete the key",
	"delegation.token.master.key":             "use delegation.token.secret.key",
	"eligible.leader.replicas.enable":         "delete the key",
	"group.coordinator.new.enable":            "delete the key",
	"group.share.enable":                      "delete the key",
	"group.share.max.groups":                  "delete the key",
	"host.name":                               "use listeners",
	"inter.broker.protocol.version":           "delete the key",
	"leader.imbalance.per.broker.percentage":  "delete the key",
	"log.message.downconversion.enable":       "records always use message format v2; delete the key",
	"log.message.format.version":              "records always use message format v2; delete the key",
	"log.message.timestamp.difference.max.ms": "use log.message.timestamp.before.max.ms and log.message.timestamp.after.max.ms",
	"metadata.log.segment.min.bytes":          "delete the key",
	"offsets.commit.required.acks":            "delete the key",
	"password.encoder.cipher.algorithm":       "delete the key",
	"password.encoder.iterations":             "delete the key",
	"password.encoder.key.length":             "delete the key",
	"password.encoder.keyfactory.algorithm":   "delete the key",
	"password.encoder.old.secret":             "delete the key",
	"password.encoder.secret":                 "delete the key",
	"port":                                    "use listeners",
	"quota.consumer.default":                  "delete the key",
	"quota.producer.default":                  "delete the key",
	"replica.lag.max.messages":                "use replica.lag.time.max.ms",
	"reserved.broker.max.id":                  "set node.id",
	"share.fetch.max.fetch.records":           "delete the key",
	"zookeeper.clientCnxnSocket":              "ZooKeeper is no longer used; delete the key",
	"zookeeper.connect":                       "ZooKeeper is no longer used; delete the key",
	"zookeeper.connection.timeout.ms":         "ZooKeeper is no longer used; delete the key",
	"zookeeper.max.in.flight.requests":        "ZooKeeper is no longer used; delete the key",
	"zookeeper.metadata.migration.enable":     "ZooKeeper is no longer used; delete the key",
	"zookeeper.session.timeout.ms":            "ZooKeeper is no longer used; delete the key",
	"zookeeper.set.acl":                       "ZooKeeper is no longer used; delete the key",
	"zookeeper.ssl.client.enable":             "ZooKeeper is no longer used; delete the key",
}
