package controller

import (
	"cmp"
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
	case uploads && !configs.DeletesOnDisable(own):
		if err := c.checkWhole(image, t); err != nil {
			return nil, err
		}
	}
	return configRecords(resource, t.Configs, stored), nil
}

// checkWhole fails unless the disks are known to have all records of a topic with the default backup. Those in the bucket go when
// the uploads end.
func (c *Controller) checkWhole(image *metadata.MetadataImage, t *metadata.Topic) *protocol.Error {
	const consent = "This change gives those up, and needs remote.log.delete.on.disable=true"
	reports, lost, unknown := c.storeReports(image), image.RemoteOnly(t), false
	for i, p := range t.Partitions {
		r := cmp.Or(reports[p.Leader], &metadata.StoreReport{})
		lost = lost || slices.Contains(r.RemoteOnly, t.ID) // a single node sends no heartbeats for noteRemoteOnly
		lost = lost || image.UncleanSince(metadata.PartitionID{TopicID: t.ID, Index: int32(i)}, -1)
		unknown = unknown || p.LeaderEpoch > c.cfg.FirstLeaderEpoch && !r.RemoteOnlyKnown
	}
	switch {
	case lost:
		return protocol.Errorf(protocol.InvalidConfig, "Topic %s has lost replicas, so some of its records may be only in the bucket. %s.",
			t.Name, consent)
	case unknown:
		return protocol.Errorf(protocol.InvalidConfig, "A leader of topic %s is offline or starting, so some of its records may be only "+
			"in the bucket. %s. Or try again when the cluster is healthy.", t.Name, consent)
	}
	return nil
}

// noteRemoteOnly keeps what a broker has reported, for the time when it is down.
func (c *Controller) noteRemoteOnly(topics []metadata.UUID) {
	for _, id := range topics {
		if t, ok := c.draft.TopicByID(id); ok && !c.draft.RemoteOnly(t) {
			c.write("note a topic that continues from the bucket", metadata.RemoteOnlyRecord(id))
		}
	}
}
