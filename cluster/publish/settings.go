package publish

import (
	"reflect"
	"slices"
	"strconv"

	"kserver/cluster/agreement"
	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/policy"
	"kserver/internal/retention"
)

// applySettings applies the dynamic settings of this node and the cluster's defaults, and reports whether they have changed.
func (p *Publisher) applySettings(d *metadata.Delta, image *metadata.MetadataImage) bool {
	shared, own := metadata.BrokerResource(""), metadata.BrokerResource(strconv.Itoa(int(p.cfg.NodeID)))
	changed := slices.Contains(d.Configs(), shared) || slices.Contains(d.Configs(), own)
	if !changed && p.started { // a starting controller uses the certificates in its own log, which the cluster may have unset
		return false
	}
	for _, err := range p.cfg.Live.Update(image.Configs(shared), image.Configs(own)) {
		p.cfg.Logger.Warn("ignoring a dynamic broker setting", "err", err)
	}
	p.cfg.Configure(p.cfg.Live.Current())
	return changed
}

// applyMinimum updates Config.Minimum, and reports whether it has changed.
func (p *Publisher) applyMinimum(d *metadata.Delta, image *metadata.MetadataImage) bool {
	if !agreement.Affected(d) {
		return false
	}
	next := agreement.MinimumOf(image, p.cfg.NodeID)
	changed := !reflect.DeepEqual(p.cfg.Minimum.Swap(next), next)
	if changed {
		for _, o := range agreement.Overrules(image, p.cfg.NodeID) {
			p.cfg.Logger.Warn("this broker keeps more than its settings say", "key", o.Key, "value", o.Value, "reason", o.String())
		}
	}
	return changed
}

// applyLevel notes whether the cluster has its own features, on which header-only validation and schema validation depend,
// and reports whether that has changed. newSettings is true if the broker's settings may have changed.
func (p *Publisher) applyLevel(image *metadata.MetadataImage, newSettings bool) (changed bool) {
	changed = image.HasOwnFeatures() != p.ownFeatures
	p.ownFeatures = image.HasOwnFeatures()
	if !p.ownFeatures && (changed || newSettings) {
		if defaults, _ := configs.ResolveStored(p.cfg.Live.Current(), "", nil); defaults.Log.HeaderOnly {
			p.cfg.Logger.Warn("validating all records: " + configs.DefaultBatchValidation + "=header " + metadata.NeedsOwnFeatures)
		}
	}
	return changed
}

// reconfigureTopics applies changed broker settings to the topics that the delta does not name.
func (p *Publisher) reconfigureTopics(d *metadata.Delta, image *metadata.MetadataImage) error {
	touched := make(map[metadata.UUID]bool)
	for _, c := range d.Topics() { // publishToBroker applies these afterwards
		if c.After != nil {
			touched[c.After.ID] = true
		}
	}
	for t := range image.Topics() {
		if touched[t.ID] {
			continue
		}
		if err := p.applyTopic(d, image, t, t, true); err != nil {
			return err
		}
	}
	return nil
}

// retentionHeldUntil returns when the hold of a restored topic ends, or 0. A new retention.ms ends it at once, unless that is
// longer than before or the topic is protected.
func (p *Publisher) retentionHeldUntil(image *metadata.MetadataImage, t *metadata.Topic, retentionMs int64) int64 {
	until, restoredWith := image.RetentionHold(t)
	if until == 0 || restoredWith == t.Configs[retention.Ms] || policy.Protection(image, t.Name) != "" {
		return until
	}
	own := map[string]string{}
	if restoredWith != "" {
		own[retention.Ms] = restoredWith
	}
	if then, _ := configs.ResolveStored(p.cfg.Live.Current(), t.Name, own); then.Log.RetentionMs >= 0 && retentionMs > then.Log.RetentionMs {
		return until
	}
	return 0
}
