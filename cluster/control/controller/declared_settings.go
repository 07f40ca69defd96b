package controller

import (
	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// declaredSettings pairs the topic and broker settings that earlier releases ignore with what a broker declares if it does not.
var declaredSettings = []struct{ key, declared string }{
	{configs.WriteCaching, configs.WriteCaching},
	{configs.DefaultWriteCaching, configs.WriteCaching},
	{metadata.LeaderRacksKey, metadata.LeaderRacksKey},
}

// CheckDeclared refuses a new value of a setting while a registered broker would ignore it. Such a broker might not sync
// a topic that asks for it, or as the controller elect leaders in the wrong racks. before is nil for a new topic.
func CheckDeclared(image *metadata.MetadataImage, before, after map[string]string) *protocol.Error {
	for _, s := range declaredSettings {
		if value, set := after[s.key]; !set || value == before[s.key] {
			continue
		}
		for _, b := range image.Brokers() {
			if _, obeys := b.Declared(s.declared); !obeys {
				return protocol.Errorf(protocol.InvalidConfig,
					"Broker %d would ignore %s. Upgrade it to this release of kserver first.", b.ID, s.key)
			}
		}
	}
	return nil
}
