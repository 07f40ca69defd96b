package controller

import (
	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// CheckSchemaSettings returns an error if a topic may not get these overrides: they would validate the schemas
// of an internal topic, or let retention delete the schemas of the registry.
func CheckSchemaSettings(image *metadata.MetadataImage, topic string, overrides map[string]string) *protocol.Error {
	t, exists := image.Topic(topic)
	switch {
	case exists && holdsRegistry(image, t) && !configs.OnlyCompacts(overrides):
		return protocol.Errorf(protocol.InvalidConfig,
			"The topic %s holds the schema registry, and must keep cleanup.policy=compact.", topic)
	case configs.ValidatesSchemas(overrides) && (topic == protocol.SchemasTopic || protocol.IsInternalTopic(topic)):
		return protocol.Errorf(protocol.InvalidConfig, "The records of %s have no schema ids, so they cannot be validated.", topic)
	}
	return nil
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
