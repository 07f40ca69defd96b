package publish

import (
	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/tier"
)

// startTiering starts the use of the object store, once, when the cluster's level allows tiered topics.
func (p *Publisher) startTiering(image *metadata.MetadataImage) {
	if p.cfg.Tier != nil && !p.tiering && image.KServerVersion() >= metadata.TieredStorageLevel {
		p.tiering = true
		p.cfg.StartTiering(image)
	}
}

// applyTiering updates the tiering tasks of a topic whose replicas have been updated.
func (p *Publisher) applyTiering(before, t *metadata.Topic, cfg *configs.Topic) {
	if p.tiering {
		p.cfg.Tier.Apply(t, tier.Settings{
			Enabled: cfg.Log.Tiered, CopyDisabled: cfg.CopyDisabled, DeleteOnDisable: cfg.DeleteOnDisable,
			CopyLagMs: cfg.CopyLagMs, CopyLagBytes: cfg.CopyLagBytes,
		})
	} else if cfg.Log.Tiered && (before == nil || !configs.Tiered(before.Configs)) {
		p.cfg.Logger.Warn("a topic has remote.storage.enable, but this broker uploads nothing and ignores local retention: "+
			"set "+configs.RemoteURL+", and raise kserver.version if it is below 2", "topic", t.Name)
	}
}
