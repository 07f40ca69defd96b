package controller

import (
	"maps"
	"slices"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/policy"
	"kserver/protocol"
)

// canTier reports whether all brokers could serve a tiered topic.
func canTier(image *metadata.MetadataImage) bool {
	return CheckTiering(image, "", map[string]string{tieringKey: "true"}) == nil
}

// withDefaultBackup adds the default backup to the records that create topics, unless a broker or the topic policy declines it.
func withDefaultBackup(image *metadata.MetadataImage, records []metadata.Record, topics ...*metadata.Topic) []metadata.Record {
	declined := slices.ContainsFunc(image.Brokers(), func(b *metadata.Broker) bool { return !b.BacksUpByDefault() })
	if declined || !canTier(image) || !policy.Allows(image, tieringKey, "true") {
		return records
	}
	var keys, notes []metadata.Record
	for _, t := range topics {
		if t.Internal || configs.Tiered(t.Configs) {
			continue
		}
		if notes = append(notes, metadata.DefaultBackupRecord(t.ID)); needsSegments(image, t.Configs) {
			keys = append(keys, tieringRecord(t))
		}
	}
	if all := slices.Concat(records, keys, notes); metadata.Fits(all) {
		return all
	}
	return append(records, notes...) // they do not count toward the limit of a request, and topicsToTier adds the keys
}

// needsSegments reports whether a topic with these settings of its own has no backup unless its segments are uploaded.
func needsSegments(image *metadata.MetadataImage, own map[string]string) bool {
	return configs.ProtectionOf(own, compactsByDefault(image)) == configs.Unprotected
}

func tieringRecord(t *metadata.Topic) metadata.Record {
	return &metadata.ConfigRecord{Resource: metadata.TopicResource(t.Name), Name: tieringKey, Value: new("true")}
}

// planDefaultBackup returns the records that give a topic with the default backup these valid settings of its own.
func (c *Controller) planDefaultBackup(image *metadata.MetadataImage, t *metadata.Topic, own map[string]string) (
	[]metadata.Record, *protocol.Error,
) {
	resource, uploads := metadata.TopicResource(t.Name), configs.Tiered(t.Configs)
	if configs.Tiered(own) { // the key is written again, so that the brokers apply local retention
		return append(configRecords(resource, image.OwnConfigs(resource), own), metadata.DefaultBackupRemoval(t.ID)), nil
	}
	stored := maps.Collect(maps.All(own))
	switch {
	case needsSegments(image, own) && (uploads || canTier(image)):
		stored[tieringKey] = "true"
	case uploads && c.remoteOnly(image, t) && !configs.DeletesOnDisable(own):
		return nil, protocol.Errorf(protocol.InvalidConfig, "Topic %s has lost replicas, so some of its records are only "+
			"in the bucket. This change gives those up, and needs remote.log.delete.on.disable=true.", t.Name)
	}
	return configRecords(resource, t.Configs, stored), nil
}

// remoteOnly reports whether some records of a topic with the default backup are only in the bucket.
func (c *Controller) remoteOnly(image *metadata.MetadataImage, t *metadata.Topic) bool {
	for _, r := range c.storeReports(image) { // a single node sends no heartbeats for noteRemoteOnly
		if r != nil && slices.Contains(r.RemoteOnly, t.ID) {
			return true
		}
	}
	return image.RemoteOnly(t)
}

// noteRemoteOnly keeps what a broker has reported, for the time when it is down.
func (c *Controller) noteRemoteOnly(topics []metadata.UUID) {
	for _, id := range topics {
		if t, ok := c.draft.TopicByID(id); ok && !c.draft.RemoteOnly(t) {
			c.write("note a topic that continues from the bucket", metadata.RemoteOnlyRecord(id))
		}
	}
}
