package publish

import (
	"kserver/cluster/configs"
	"kserver/cluster/coordinator/backend"
	"kserver/cluster/coordinator/group"
	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/cluster/tier"
	"kserver/cluster/tier/backup"
	"kserver/engine"
	"kserver/internal/retention"
)

// startTiering starts the use of the object store, once, when the cluster's level allows tiered topics.
func (p *Publisher) startTiering(image *metadata.MetadataImage) {
	if p.cfg.Tier != nil && !p.tiering && image.HasOwnFeatures() {
		p.tiering = true
		p.cfg.StartTiering(image)
	}
}

// applyTiering updates the tiering tasks of a topic whose replicas have been updated.
func (p *Publisher) applyTiering(before, t *metadata.Topic, cfg *configs.Topic, backupOnly bool) {
	if p.tiering {
		p.cfg.Tier.Apply(t, tier.Settings{
			Enabled: cfg.Log.Tiered, BackupOnly: backupOnly, CopyDisabled: cfg.CopyDisabled, DeleteOnDisable: cfg.DeleteOnDisable,
			CopyLagMs: cfg.CopyLagMs, CopyLagBytes: cfg.CopyLagBytes, Limits: limitsOf(&cfg.Log),
		})
	} else if cfg.Log.Tiered && (before == nil || !configs.Tiered(before.Configs)) {
		p.cfg.Logger.Warn("a topic has remote.storage.enable, but this broker uploads nothing and ignores local retention: "+
			"set "+configs.RemoteURL+", and replace any node that runs Apache Kafka", "topic", t.Name)
	}
}

// limitsOf returns tier.Settings.Limits.
func limitsOf(log *engine.LogConfig) retention.Limits {
	if !log.Tiered && !log.Compact {
		return retention.Limits{}
	}
	l := retention.All
	l.Tiered = log.Tiered
	if log.Delete && log.RetentionMs >= 0 {
		l.Ms = log.RetentionMs
	}
	if log.Delete && log.RetentionBytes >= 0 {
		l.Bytes = log.RetentionBytes
	}
	if log.Compact {
		l.CompactionLagMs, l.TombstoneMs = log.MinCompactionLagMs, log.DeleteRetentionMs
	}
	return l
}

// removeTiering saves what a restore needs of a deleted topic, before its replicas and its group offsets are removed.
func (p *Publisher) removeTiering(t *metadata.Topic) {
	if !p.tiering {
		return
	}
	if !t.Internal && (configs.Tiered(t.Configs) || Protected(p.cfg.Live.Current(), t)) { // also if its uploads have been stopped
		p.cfg.Tier.UploadRest(t)
		p.cfg.Groups.ExportOffsets(backend.TopicInfo(t), func(partition int32, offsets []group.TopicOffset) {
			saved := make([]backup.GroupOffset, len(offsets))
			for i, o := range offsets {
				saved[i] = backup.GroupOffset(o)
			}
			p.cfg.Tier.SaveOffsets(t, partition, saved)
		})
	}
	p.cfg.Tier.Remove(t)
}

// Protected reports whether the object store gets the records of a topic, as segments or as snapshots.
func Protected(b *configs.Broker, t *metadata.Topic) bool {
	defaults, _ := configs.ResolveStored(b, "", nil)
	return configs.ProtectionOf(t.Configs, defaults.Log.Compact) == configs.Protected && replica.Snapshotted(t.Name)
}
