package controller

import (
	"slices"
	"strconv"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// A broker's dynamic secrets enter the metadata only sealed (see configs.Seal). That needs kserver.version 1, because a
// cluster at level 0 may return to Kafka, and a broker that has registered a key.

// sealChanges seals the secrets that records set for a broker. A dedicated controller does not register, and so gets none.
func (c *Controller) sealChanges(image *metadata.MetadataImage, records []metadata.Record) *protocol.Error {
	for _, r := range records {
		change, ok := r.(*metadata.ConfigRecord)
		if !ok || change.Value == nil || change.Resource.Type != metadata.ResourceBroker || !configs.IsSecret(change.Name, *change.Value) {
			continue
		}
		id, err := strconv.ParseInt(change.Resource.Name, 10, 32)
		if err != nil || image.KServerVersion() < 1 { // the settings of all brokers are meant for all
			continue
		}
		b, registered := image.Broker(int32(id))
		if !registered {
			return protocol.Errorf(protocol.InvalidConfig, "Node %d is no registered broker, so all nodes could read its %s. "+
				"Set it in that node's file.", id, change.Name)
		}
		if err := c.seal(b, change); err != nil {
			return err
		}
	}
	return nil
}

// seal replaces the value of a change, if b has a key.
func (c *Controller) seal(b *metadata.Broker, change *metadata.ConfigRecord) *protocol.Error {
	key := b.SealingKey()
	if key == nil {
		return nil
	}
	sealed, err := configs.Seal(*change.Value, key, c.cfg.Random)
	if err == nil && len(sealed) > maxSettingBytes {
		return protocol.Errorf(protocol.InvalidConfig, "The value of %s is too long: a secret has at most 24,000 bytes.", change.Name)
	}
	change.Value = &sealed
	return asError(err)
}

// sealStored seals the secrets that were set before they could be, if these changes allow it. With nil changes it looks in any case.
func (c *Controller) sealStored(changes []metadata.Record) {
	allows := func(r metadata.Record) bool {
		switch r.(type) {
		case *metadata.RegisterBrokerRecord, *metadata.FeatureLevelRecord:
			return true
		}
		return false
	}
	if c.term == nil || c.draft.KServerVersion() < 1 || changes != nil && !slices.ContainsFunc(changes, allows) {
		return
	}
	var records []metadata.Record
	for _, b := range c.draft.Brokers() {
		resource := metadata.BrokerResource(strconv.Itoa(int(b.ID)))
		settings := c.draft.Configs(resource)
		for _, name := range sortedKeys(settings) {
			change := &metadata.ConfigRecord{Resource: resource, Name: name, Value: new(settings[name])}
			plain := configs.IsSecret(name, settings[name]) && !configs.IsSealed(settings[name])
			if plain && b.SealingKey() != nil && c.seal(b, change) == nil {
				records = append(records, change)
			}
		}
	}
	if len(records) > 0 {
		c.write("seal the secrets of brokers", records...)
	}
}
