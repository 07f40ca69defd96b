package publish

import (
	"slices"

	"kserver/cluster/api/telemetry"
	"kserver/cluster/configs"
	"kserver/cluster/metadata"
)

// clientMetricsChanged reports whether a delta changes a client metrics subscription.
func clientMetricsChanged(d *metadata.Delta) bool {
	return slices.ContainsFunc(d.Configs(), func(r metadata.ConfigResource) bool { return r.Type == metadata.ResourceClientMetrics })
}

// subscriptions lists the client metrics subscriptions. A subscription without settings counts as deleted.
func (p *Publisher) subscriptions(image *metadata.MetadataImage) (out []telemetry.Subscription) {
	for _, name := range image.ConfigResources(metadata.ResourceClientMetrics) {
		settings := image.Configs(metadata.ConfigResource{Type: metadata.ResourceClientMetrics, Name: name})
		if len(settings) == 0 {
			continue
		}
		m, err := configs.ParseClientMetrics(name, settings)
		if err != nil { // stored by a broker with a different regular expression syntax
			p.cfg.Logger.Warn("ignoring an invalid client metrics subscription", "subscription", name, "err", err)
			continue
		}
		out = append(out, telemetry.Subscription{Metrics: m.Metrics, Interval: m.Interval, Match: m.Match})
	}
	return out
}
