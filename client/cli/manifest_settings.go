package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"kserver/client/command"
	"kserver/internal/dialect"
)

// carriedDefaults are Kafka's defaults for the settings that decide which records a topic accepts and keeps. If a topic inherits
// another value, export carries it. The value decides, because a broker need not report log.retention.hours as its source.
var carriedDefaults = map[string]string{
	"cleanup.policy": "delete", "retention.ms": "604800000", "retention.bytes": "-1", "segment.ms": "604800000",
	"delete.retention.ms": "86400000", "min.compaction.lag.ms": "0", "max.compaction.lag.ms": maxLong,
	"message.timestamp.type": "CreateTime", timestampBeforeKey: maxLong, timestampAfterKey: "3600000",
	"max.message.bytes": "1048588", "min.insync.replicas": "1",
}

const (
	maxLong = "9223372036854775807"

	timestampBeforeKey = "message.timestamp.before.max.ms"
	timestampAfterKey  = "message.timestamp.after.max.ms"
)

// removedKeys are the topic settings that Kafka 4 has removed, with those that replace them.
var removedKeys = map[string][]string{
	"message.format.version":              {},
	"message.downconversion.enable":       {},
	"message.timestamp.difference.max.ms": {timestampBeforeKey, timestampAfterKey},
}

// redpandaKeys are the beginnings of the topic settings that only Redpanda has. None of them makes a topic keep more records.
var redpandaKeys = []string{"redpanda.", "retention.local.target.", "initial.retention.local.target.", "flush.bytes"}

// translate replaces the values that Kafka 4 refuses, and returns a line for each.
func (t ManifestTopic) translate() (changes []string) {
	for _, settings := range []map[string]string{t.Config, t.Inherited} {
		for key, value := range settings {
			if settings[key] = dialect.Setting(key, value); settings[key] != value {
				changes = append(changes, fmt.Sprintf("%s=%s as %q", key, value, settings[key]))
			}
		}
	}
	return changes
}

// satisfies reports whether a topic's value is the wanted one, or what an export translates to it.
func satisfies(key, have, want string) bool {
	return sameValue(have, want) || sameValue(dialect.Setting(key, have), want)
}

// ownSettings returns t.Config for a cluster that describes the topic with the given values, and the keys of old releases and of
// Redpanda that the cluster lacks.
func (t ManifestTopic) ownSettings(described map[string]string) (config map[string]string, dropped []string) {
	config = make(map[string]string)
	for _, key := range slices.Sorted(maps.Keys(t.Config)) {
		if _, known := described[key]; known || (removedKeys[key] == nil && !hasAnyPrefix(key, redpandaKeys)) {
			config[key] = t.Config[key]
			continue
		}
		dropped = append(dropped, key)
		for _, successor := range removedKeys[key] {
			config[successor] = cmp.Or(t.Config[successor], t.Config[key])
		}
	}
	return config, dropped
}

// Settings returns the settings with which to create the topic, and the keys that are left out. described are the values
// that the topic would have without t.Inherited, or nil if they are unknown.
func (t ManifestTopic) Settings(described map[string]string) (config map[string]string, dropped []string) {
	config, dropped = t.ownSettings(described)
	for key, value := range t.Inherited {
		_, own := config[key]
		if there, known := described[key]; !own && (!known || !satisfies(key, there, value)) {
			config[key] = value
		}
	}
	return config, dropped
}

// planSettings adds the settings of a new topic to its plan, and names the unusual values that it will inherit.
func (t ManifestTopic) planSettings(part *command.PlanPart, config, described map[string]string) {
	for _, key := range slices.Sorted(maps.Keys(config)) {
		if part.Add(key, config[key]); t.Inherited[key] != "" && t.Config[key] == "" {
			part.Changes[len(part.Changes)-1].Note = "inherited in the exported cluster"
		}
	}
	for _, key := range slices.Sorted(maps.Keys(carriedDefaults)) {
		_, own := config[key]
		if value, known := described[key]; known && !own && !sameValue(value, cmp.Or(t.Inherited[key], carriedDefaults[key])) {
			part.Note("It inherits %s=%s from the brokers; Kafka's default is %s.", key, value, carriedDefaults[key])
		}
	}
}

func sameValue(a, b string) bool { return slices.Equal(parsedValue(a), parsedValue(b)) }
