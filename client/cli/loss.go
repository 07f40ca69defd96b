package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client/command"
	"kserver/internal/retention"
	"kserver/internal/timespan"
	"kserver/protocol/operations"
)

// defaultKeys has the broker setting from which a topic inherits each of retention.Keys.
var defaultKeys = map[string]string{
	retention.Policy: "log.cleanup.policy", retention.Ms: "log.retention.ms", retention.Bytes: "log.retention.bytes",
	retention.CompactionLagMs: "log.cleaner.min.compaction.lag.ms", retention.TombstoneMs: "log.cleaner.delete.retention.ms",
}

// unsetRetention is a key among the values that topics inherit. It is "true" if nobody has set their retention.ms.
const unsetRetention = "retention.ms is unset"

// isUnsetRetention reports whether a topic's setting is a retention.ms that nobody has set, which counts from the append.
func isUnsetRetention(e configEntry) bool {
	return e.Name == retention.Ms && e.source == kmsg.ConfigSourceDefaultConfig
}

// losses returns the records that a change of settings makes eligible for deletion. It never fails: what it cannot find out is
// a loss of unknown size.
func (cc *clusterClient) losses(r resource, change configChange) (losses []command.Loss) {
	ctx, cancel := cc.optional(cc.signals)
	defer cancel()
	if r.kind == kmsg.ConfigResourceTypeBroker && change.has(backupRetentionKey) {
		losses = cc.backupLosses(ctx, r.name, change)
	}
	var err error
	switch {
	case r.kind == kmsg.ConfigResourceTypeTopic && slices.ContainsFunc(retention.Keys, change.has):
		if losses, err = cc.topicLosses(ctx, r.name, change); err != nil {
			return []command.Loss{{Topic: r.name, Precision: command.Unknown, Cause: cc.explain(err).Error()}}
		}
	case r.kind == kmsg.ConfigResourceTypeBroker && slices.ContainsFunc(slices.Collect(maps.Values(defaultKeys)), change.has):
		ofTopics, err := cc.defaultLosses(ctx, r.name, change)
		losses = append(losses, ofTopics...)
		if err != nil {
			return append(losses, command.Loss{Precision: command.Unknown, Cause: cc.explain(err).Error()})
		}
	}
	return losses
}

const backupRetentionKey = "remote.log.backup.retention.ms"

// backupLosses returns what the bucket gives up if a change lowers backupRetentionKey.
func (cc *clusterClient) backupLosses(ctx context.Context, broker string, change configChange) []command.Loss {
	const graceKey = "remote.log.delete.grace.ms"
	brokers, err := cc.brokerValues(ctx, broker, change, backupRetentionKey, graceKey)
	if err != nil {
		brokers = []inheritance{{after: change.values}}
	}
	after := int64(retention.Unlimited)
	for _, b := range brokers {
		kept := retention.Limit(b.after[backupRetentionKey])
		if kept == retention.Unlimited { // the key is unset, or the cluster refuses the value
			kept = min(operations.DefaultBackupRetention.Milliseconds(), retention.Limit(b.after[graceKey]))
		}
		after = min(after, kept)
	}
	var before int64
	switch b := cc.backups(); {
	case b.point != nil:
		before = b.point.RetentionMs
	case b.unknown:
		before = operations.DefaultBackupRetention.Milliseconds()
	}
	if after >= before {
		return nil
	}
	cause := "the deleted records and recovery points that are older than " + timespan.Format(after)
	return []command.Loss{{Precision: command.Unknown, OfBackup: true, Cause: cause}}
}

func (cc *clusterClient) topicLosses(ctx context.Context, name string, change configChange) ([]command.Loss, error) {
	details, err := cc.topics(ctx, name)
	if err != nil {
		return nil, err
	}
	entries, err := cc.describeConfig(ctx, resource{kmsg.ConfigResourceTypeTopic, name})
	if err != nil {
		return nil, err
	}
	// Few users may read the settings of brokers, but those of the topic show most of what it inherits.
	own, inherited, hidden := map[string]string{}, map[string]string{}, ""
	for _, e := range entries {
		if !e.own(kmsg.ConfigResourceTypeTopic) {
			inherited[e.Name] = deref(e.Value)
			if isUnsetRetention(e) {
				inherited[unsetRetention] = "true"
			}
		} else if own[e.Name] = deref(e.Value); len(e.synonyms) > 1 {
			inherited[e.Name] = deref(e.overridden())
		} else if defaultKeys[e.Name] != "" && slices.Contains(change.unset, e.Name) {
			hidden = e.Name
		}
	}
	delete(inherited, retention.Tiered) // the default backup does not prevent compaction
	brokers, err := cc.inheritances(ctx, "", configChange{})
	switch {
	case err != nil && hidden != "":
		return nil, fmt.Errorf("cannot read the default of %s: %w", hidden, err)
	case err != nil:
		brokers = []inheritance{{inherited, inherited}}
	}
	after := change.applyTo(own)
	losses := cc.countLosses(ctx, lowered(brokers, own, after), details)
	if strings.EqualFold(after[retention.Tiered], "false") && after[retention.Tiered] != own[retention.Tiered] {
		for i := range losses { // the default backup ends too
			losses[i].EndsTiering = true
		}
	}
	return losses, nil
}

// defaultLosses is losses for a broker, or for all if broker is "". With an error, it returns those that it knows.
func (cc *clusterClient) defaultLosses(ctx context.Context, broker string, change configChange) (losses []command.Loss, _ error) {
	brokers, err := cc.inheritances(ctx, broker, change)
	if err != nil || !slices.ContainsFunc(brokers, inheritance.mayLower) {
		return nil, err
	}
	details, err := cc.adm.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, err
	}
	if id, err := strconv.ParseInt(broker, 10, 32); err == nil {
		for _, t := range details {
			maps.DeleteFunc(t.Partitions, func(_ int32, p kadm.PartitionDetail) bool { return !slices.Contains(p.Replicas, int32(id)) })
		}
	}
	var hidden tally
	topics, err := cc.readTopics(ctx, details, details.Names(), &hidden)
	alike := map[retention.Limits]kadm.TopicDetails{}
	for _, t := range topics {
		limits := lowered(brokers, t.Config, t.Config)
		if alike[limits] == nil {
			alike[limits] = kadm.TopicDetails{}
		}
		alike[limits][t.Name] = details[t.Name]
	}
	for limits, topics := range alike {
		losses = append(losses, cc.countLosses(ctx, limits, topics)...)
	}
	slices.SortFunc(losses, command.Loss.Compare)
	if err == nil {
		_, err = cc.visibleACLs(ctx, &hidden)
	}
	if len(hidden.errs) > 0 {
		err = errors.Join(err, hidden.errs[0])
	}
	return losses, err
}

// inheritance is what topics inherit from a broker, before and after a change.
type inheritance struct{ before, after map[string]string }

// mayLower reports whether the change lowers a limit of any topic that there could be.
func (i inheritance) mayLower() bool {
	both := map[string]string{retention.Policy: "compact,delete"}
	return i.before[retention.Policy] != i.after[retention.Policy] || lowered([]inheritance{i}, both, both) != retention.All
}

// lowered returns the limits that a change lowers on any broker, for a topic with these settings of its own.
func lowered(brokers []inheritance, before, after map[string]string) retention.Limits {
	limits := func(inherited, own map[string]string) retention.Limits {
		values := maps.Clone(inherited)
		maps.Copy(values, own)
		return retention.Of(values)
	}
	unset := func(inherited, own map[string]string) bool {
		return inherited[unsetRetention] != "" && own[retention.Ms] == ""
	}
	lowest := retention.All
	for _, b := range brokers {
		was, is := limits(b.before, before), limits(b.after, after)
		lowest = retention.Min(lowest, retention.Lowered(was, is))
		// A retention that is set counts from timestamps alone. That concerns the records which only their late append has kept: a
		// segment of seven days holds the others for twice the default at most.
		if unset(b.before, before) && !unset(b.after, after) && was.Ms != retention.Unlimited {
			lowest.Ms = min(lowest.Ms, max(is.Ms, 2*was.Ms))
		}
	}
	return lowest
}

// inheritances returns the inheritance of each running broker for a change of all brokers, or that of one for its own change.
func (cc *clusterClient) inheritances(ctx context.Context, broker string, change configChange) ([]inheritance, error) {
	keys := append(slices.Collect(maps.Values(defaultKeys)), "log.retention.minutes", "log.retention.hours")
	found, err := cc.brokerValues(ctx, broker, change, keys...)
	for i, b := range found {
		found[i] = inheritance{inherit(b.before), inherit(b.after)}
	}
	return found, err
}

// brokerValues is inheritances for the values of some settings of the brokers themselves.
func (cc *clusterClient) brokerValues(ctx context.Context, broker string, change configChange, keys ...string) (
	found []inheritance, _ error,
) {
	m, err := cc.adm.BrokerMetadata(ctx)
	if err != nil {
		return nil, err
	}
	level := kmsg.ConfigSourceDynamicDefaultBrokerConfig
	if broker != "" {
		level = kmsg.ConfigSourceDynamicBrokerConfig
	}
	for _, b := range m.Brokers {
		if id := fmt.Sprint(b.NodeID); broker == "" || broker == id {
			entries, err := cc.describeConfig(ctx, resource{kmsg.ConfigResourceTypeBroker, id}, keys...)
			if err != nil {
				return nil, err
			}
			found = append(found, inheritance{valuesAfter(entries, level, configChange{}), valuesAfter(entries, level, change)})
		}
	}
	return found, nil
}

// valuesAfter returns the values of a broker's settings after a change at one level of them.
func valuesAfter(entries []configEntry, level kmsg.ConfigSource, change configChange) map[string]string {
	values := map[string]string{}
	for _, e := range entries {
		levels := map[kmsg.ConfigSource]string{} // the lowest has precedence
		for _, s := range e.synonyms {
			if s.Name == e.Name && (s.Source != level || !change.has(e.Name)) {
				levels[s.Source] = deref(s.Value)
			}
		}
		if slices.Contains(change.set, e.Name) {
			levels[level] = change.values[e.Name]
		}
		if len(levels) == 0 {
			continue
		}
		source := slices.Min(slices.Collect(maps.Keys(levels)))
		values[e.Name] = levels[source]
		if e.Name == "log.retention.hours" && source == kmsg.ConfigSourceDefaultConfig {
			values[unsetRetention] = "true"
		}
	}
	return values
}

// inherit returns what topics inherit from a broker with these values.
func inherit(values map[string]string) map[string]string {
	inherited := map[string]string{}
	for key, from := range defaultKeys {
		inherited[key] = values[from]
	}
	if inherited[retention.Ms] == "" && values["log.retention.minutes"] == "" {
		inherited[unsetRetention] = values[unsetRetention]
	}
	for _, key := range []string{"log.retention.minutes", "log.retention.hours"} {
		inherited[retention.Ms] = cmp.Or(inherited[retention.Ms], inMillis(key, values[key]))
	}
	return inherited
}
