package controller

import (
	"slices"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// ownSettings are the settings of topics and brokers that Apache Kafka must not ignore. It might not sync a topic that asks for that,
// accept records without a schema, or stop compacting at a malformed batch.
var ownSettings = slices.Concat(configs.SchemaValidationKeys, []string{
	configs.WriteCaching, configs.DefaultWriteCaching, configs.BatchValidation, configs.DefaultBatchValidation, metadata.LeaderRacksKey,
})

// CheckOwnSettings refuses a new value of one of ownSettings while a node runs Kafka. before is nil for a new topic.
func CheckOwnSettings(image *metadata.MetadataImage, before, after map[string]string) *protocol.Error {
	i := slices.IndexFunc(ownSettings, func(key string) bool { return after[key] != "" && after[key] != before[key] })
	if i < 0 {
		return nil
	}
	if id, found := image.KafkaBroker(); found {
		return protocol.Errorf(protocol.InvalidConfig,
			"Broker %d runs Apache Kafka, which would ignore %s. Replace it first.", id, ownSettings[i])
	}
	return image.CheckOwnFeatures(protocol.InvalidConfig, ownSettings[i])
}
