package controller

import (
	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// checkNewWriteCaching is CheckWriteCaching for the overrides of a new topic.
func checkNewWriteCaching(image *metadata.MetadataImage, overrides map[string]string) *protocol.Error {
	return CheckWriteCaching(image, configs.WriteCaching, nil, overrides)
}

// CheckWriteCaching refuses a new value of key, which is write.caching or its broker default, while a
// registered broker would ignore it. Such a broker might not sync a topic that asks for it.
func CheckWriteCaching(image *metadata.MetadataImage, key string, before, after map[string]string) *protocol.Error {
	if value, set := after[key]; !set || value == before[key] {
		return nil
	}
	for _, b := range image.Brokers() {
		if !b.KnowsWriteCaching() {
			return protocol.Errorf(protocol.InvalidConfig,
				"Broker %d would ignore %s. Upgrade it to this release of kserver first.", b.ID, key)
		}
	}
	return nil
}
