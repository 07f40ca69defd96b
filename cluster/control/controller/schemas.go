package controller

import (
	"slices"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// CheckSchemaSettings returns an error if a topic may not get these overrides: they would validate schemas
// while a broker may ignore that, or let retention delete the schemas of the registry.
func CheckSchemaSettings(image *metadata.MetadataImage, topic string, overrides map[string]string) *protocol.Error {
	var before map[string]string
	t, exists := image.Topic(topic)
	if exists {
		before = t.Configs
	}
	switch {
	case exists && holdsRegistry(image, t) && !configs.OnlyCompacts(overrides):
		return protocol.Errorf(protocol.InvalidConfig,
			"The topic %s holds the schema registry, and must keep cleanup.policy=compact.", topic)
	case configs.ValidatesSchemas(overrides) && (topic == protocol.SchemasTopic || protocol.IsInternalTopic(topic)):
		return protocol.Errorf(protocol.InvalidConfig, "The records of %s have no schema ids, so they cannot be validated.", topic)
	}
	// A topic that Confluent's brokers have left behind may keep its keys.
	changed := func(key string) bool { return overrides[key] != "" && overrides[key] != before[key] }
	i := slices.IndexFunc(configs.SchemaValidationKeys, changed)
	if i < 0 {
		return nil
	}
	key := configs.SchemaValidationKeys[i]
	for _, b := range image.Brokers() {
		if b.RunsKafka() {
			return protocol.Errorf(protocol.InvalidConfig,
				"Broker %d runs Apache Kafka, which would ignore %s. Replace it first.", b.ID, key)
		}
	}
	if image.KServerVersion() < metadata.SchemaValidationLevel {
		return protocol.Errorf(protocol.InvalidConfig, "%[1]s needs %[2]s=%[3]d. When all nodes run this release, run: "+
			"kserver cluster features %[2]s=%[3]d", key, metadata.KServerFeature, metadata.SchemaValidationLevel)
	}
	return nil
}

// hasSchemaKey reports whether overrides have a key of schema validation, which earlier releases do not know.
func hasSchemaKey(overrides map[string]string) bool {
	return slices.ContainsFunc(configs.SchemaValidationKeys, func(key string) bool { return overrides[key] != "" })
}

// holdsRegistry reports whether t is the topic of a schema registry that a broker serves. The topic of
// another registry is an ordinary one, and so is a _schemas with the wrong shape, which must be replaced.
func holdsRegistry(image *metadata.MetadataImage, t *metadata.Topic) bool {
	return t.Name == protocol.SchemasTopic && len(t.Partitions) == 1 && configs.OnlyCompacts(t.Configs) && image.ServesSchemaRegistry()
}

// checkRegistryDeletion lets the registry's topic go only if it is a mere copy: a mirror that no promoted topic and no other
// link's mirror depends on.
func checkRegistryDeletion(image *metadata.MetadataImage, t *metadata.Topic) *protocol.Error {
	m := image.Mirror(t)
	if m.State != operations.Mirroring {
		return errDeleteRegistry
	}
	if inPlace := m.FirstEpoch == 0; inPlace {
		return errDeleteMirroredRegistry
	}
	for other := range image.Topics() {
		if o := image.Mirror(other); o.SourceCluster == m.SourceCluster && (o.State != operations.Mirroring || o.Link != m.Link) {
			return errDeleteMirroredRegistry
		}
	}
	return nil
}

var (
	errDeleteMirroredRegistry = protocol.Errorf(protocol.PolicyViolation, "Topics that stay may need the schemas in the mirror %[1]s. "+
		"Keep it with kserver link failover --topics %[1]s.", protocol.SchemasTopic)
	errDeleteRegistry = protocol.Errorf(protocol.PolicyViolation, "The topic %s holds the schema registry: without it, records "+
		"cannot be read, and their schema ids are given again. To delete it, first restart all brokers without schema.registry.listeners, "+
		"and decommission those that stay stopped.",
		protocol.SchemasTopic)
	errSplitRegistry = protocol.Errorf(protocol.InvalidPartitions,
		"The topic %s holds the schema registry, which needs exactly one partition.", protocol.SchemasTopic)
)
