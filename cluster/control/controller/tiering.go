package controller

import (
	"slices"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// CheckTiering returns an error if the overrides would enable tiered storage for a topic, and the cluster is not
// ready for that: any broker may get a replica, and must then be able to read the store. A topic that is tiered
// already passes, so that its settings can be changed whatever has happened to the brokers since.
func CheckTiering(image *metadata.MetadataImage, topic string, overrides map[string]string) *protocol.Error {
	if t, exists := image.Topic(topic); !configs.Tiered(overrides) || exists && configs.Tiered(t.Configs) {
		return nil
	}
	refuse := func(format string, args ...any) *protocol.Error {
		return protocol.Errorf(protocol.InvalidConfig, format, args...)
	}
	brokers := image.Brokers()
	switch {
	case !slices.ContainsFunc(brokers, (*metadata.Broker).HasStore):
		return configs.ErrTieringDisabled
	case protocol.IsInternalTopic(topic):
		return refuse("The internal topic %s cannot be tiered.", topic)
	}
	for _, b := range brokers {
		switch {
		case b.RunsKafka():
			return refuse("Broker %d runs Apache Kafka, which cannot read kserver's tiered storage. Replace it first.", b.ID)
		case !b.HasStore():
			return refuse("Broker %d has no object store. Set %s on all brokers and restart them.", b.ID, configs.RemoteURL)
		}
	}
	return image.CheckOwnFeatures(protocol.InvalidConfig, "Tiered storage")
}
