package controller

import (
	"strconv"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// A broker's dynamic secrets enter the metadata only sealed (see configs.Seal). That needs kserver.version 1, because a
// cluster at level 0 may return to Kafka, and a broker that has registered a key. Older secrets stay as they are: the other
// nodes have had them already, and a rollback needs them.

// sealChanges seals the secrets that records set for a broker. A dedicated controller does not register, and so gets none.
func (c *Controller) sealChanges(image *metadata.MetadataImage, records []metadata.Record) *protocol.Error {
	for _, r := range records {
		change, ok := r.(*metadata.ConfigRecord)
		if !ok || change.Value == nil || change.Resource.Type != metadata.ResourceBroker || !configs.IsSecret(change.Name, *change.Value) {
			continue
		}
		id, err := strconv.ParseInt(change.Resource.Name, 10, 32)
		if err != nil || !image.HasOwnFeatures() { // the settings of all brokers are meant for all
			continue
		}
		b, registered := image.Broker(int32(id))
		if !registered {
			return protocol.Errorf(protocol.InvalidConfig, "Node %d is no registered broker, so all nodes could read its %s. "+
				"Set it in that node's file.", id, change.Name)
		}
		if key := b.SealingKey(); key != nil {
			sealed, err := configs.Seal(*change.Value, key, c.cfg.Random)
			if err != nil {
				return asError(err)
			}
			if len(sealed) > maxSettingBytes {
				return protocol.Errorf(protocol.InvalidConfig, "The value of %s is too long: a secret has at most 24,000 bytes.", change.Name)
			}
			change.Value = &sealed
		}
	}
	return nil
}
