package restore

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
)

// checkDefaults refuses brokers whose defaults would delete records that the old brokers kept. Retention would
// delete them from the bucket within seconds.
func (r *Restorer) checkDefaults(ctx context.Context, m *backup.Metadata, topics []*Topic) error {
	if m.Defaults == nil {
		return nil
	}
	brokers, err := ask(ctx, r, func(ctx context.Context) (kadm.ResourceConfigs, error) {
		admin := kadm.NewClient(r.Client)
		all, err := admin.ListBrokers(ctx)
		if err != nil {
			return nil, err
		}
		return admin.DescribeBrokerConfigs(ctx, all.NodeIDs()...)
	})
	if err != nil {
		return err
	}
	restored := m.Image.Configs(metadata.ConfigResource{Type: metadata.ResourceBroker})
	for _, b := range brokers {
		if b.Err != nil {
			return fmt.Errorf("cannot read the settings of broker %s: %w", b.Name, b.Err)
		}
		for _, setting := range missingDefaults(*m.Defaults, defaultsOf(b.Configs)) {
			key, _, _ := strings.Cut(setting, "=")
			i := slices.IndexFunc(topics, func(t *Topic) bool {
				_, own := t.Configs[key]
				return !own
			})
			if _, ok := restored["log."+key]; !ok && i >= 0 {
				return fmt.Errorf("broker %s would delete records of the topic %s that the old cluster kept: set log.%s on all brokers",
					b.Name, topics[i].Name, setting)
			}
		}
	}
	return nil
}

// missingDefaults returns the old defaults under which a topic keeps records that it would now lose, as topic settings.
func missingDefaults(old, now backup.Defaults) (settings []string) {
	less := func(a, b int64) bool { return a >= 0 && (b < 0 || a < b) }
	if less(now.RetentionMs, old.RetentionMs) {
		settings = append(settings, fmt.Sprint("retention.ms=", old.RetentionMs))
	}
	if less(now.RetentionBytes, old.RetentionBytes) {
		settings = append(settings, fmt.Sprint("retention.bytes=", old.RetentionBytes))
	}
	if now.Delete && !old.Delete || now.Compact && !old.Compact {
		var policies []string
		if old.Compact {
			policies = append(policies, "compact")
		}
		if old.Delete {
			policies = append(policies, "delete")
		}
		settings = append(settings, "cleanup.policy="+strings.Join(policies, ","))
	}
	return settings
}

// defaultsOf reads the defaults from the description of a broker.
func defaultsOf(configs []kadm.Config) backup.Defaults {
	values := map[string]string{}
	for _, c := range configs {
		values[c.Key] = c.MaybeValue()
	}
	policy := values["log.cleanup.policy"]
	d := backup.Defaults{RetentionMs: -1, RetentionBytes: -1}
	d.Delete, d.Compact = strings.Contains(policy, "delete"), strings.Contains(policy, "compact")
	read := func(into *int64, key string, unit int64) {
		if n, err := strconv.ParseInt(values[key], 10, 64); err == nil {
			*into = max(-1, n*unit)
		}
	}
	read(&d.RetentionBytes, "log.retention.bytes", 1)
	// Each of these overrides the one before it.
	read(&d.RetentionMs, "log.retention.hours", time.Hour.Milliseconds())
	read(&d.RetentionMs, "log.retention.minutes", time.Minute.Milliseconds())
	read(&d.RetentionMs, "log.retention.ms", 1)
	return d
}
