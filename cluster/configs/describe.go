package configs

import (
	"maps"
	"slices"
	"strings"
)

// Source says where a described value comes from, with the codes of DescribeConfigs (KIP-226).
type Source int8

// The sources that DescribeConfigs reports.
const (
	SourceTopic          Source = 1
	SourceDynamicBroker  Source = 2
	SourceDynamicDefault Source = 3
	SourceStaticBroker   Source = 4
	SourceDefault        Source = 5
	SourceBrokerLogger   Source = 6
	SourceClientMetrics  Source = 7
	SourceGroup          Source = 8
)

// Entry is one key in a DescribeConfigs response.
type Entry struct {
	Name      string
	Value     *string // nil for null and for secrets
	Source    Source
	Type      Type
	ReadOnly  bool
	Sensitive bool
	// Synonyms lists the sources that have a value for the key, highest precedence first. The first
	// is the effective value, which may be a default.
	Synonyms []EntrySynonym
	Doc      string
}

// EntrySynonym is the value that one source has for a key.
type EntrySynonym struct {
	Name   string
	Value  *string
	Source Source
}

// DescribeTopic returns the entries of a topic with the given overrides, sorted by name. An
// override that does not parse, which the controller never accepts, is shown unchanged. Kafka's
// internal keys are omitted. So are kserver's own keys unless they are set, because tools copy a
// topic's entries to clusters that reject unknown keys. An unknown key, which an adopted topic may have,
// has no type and is read-only, so that MirrorMaker does not copy it.
func DescribeTopic(b *Broker, topic string, overrides map[string]string) []Entry {
	messages := b.flushMessages(topic, overrides)
	entries := make([]Entry, 0, len(topicTable.sorted))
	for _, d := range topicTable.sorted {
		if d.Internal {
			continue
		}
		if e := topicFlush.describe(b.describeOverridable(d, SourceTopic, overrides), messages); !d.Ours || e.Source != SourceDefault {
			entries = append(entries, e)
		}
	}
	for key, value := range overrides {
		if _, known := TopicDef(key); !known {
			entries = append(entries, Entry{Name: key, Value: &value, Source: SourceTopic, ReadOnly: true, Doc: "This key has no effect."})
		}
	}
	slices.SortFunc(entries, func(a, b Entry) int { return strings.Compare(a.Name, b.Name) })
	return entries
}

// DescribeGroup returns the entries of a group with the given overrides, by name. Kafka's internal
// keys are omitted unless the group sets them.
func DescribeGroup(b *Broker, overrides map[string]string) []Entry {
	entries := make([]Entry, 0, len(groupTable.sorted))
	for _, d := range groupTable.sorted {
		if _, set := overrides[d.Name]; set || !d.Internal {
			entries = append(entries, b.describeOverridable(d, SourceGroup, overrides))
		}
	}
	return entries
}

// describeOverridable describes a topic or group key.
func (b *Broker) describeOverridable(d *Def, source Source, overrides map[string]string) Entry {
	e := Entry{Name: d.Name, Value: b.topicDefault(d).text, Source: SourceDefault, Type: d.Type, Doc: d.Doc}
	if text, ok := overrides[d.Name]; ok {
		text = d.shown(text)
		e.Value = &text
		e.Synonyms = append(e.Synonyms, EntrySynonym{d.Name, &text, source})
	}
	switch {
	case len(d.Synonyms) > 0:
		e.Synonyms = append(e.Synonyms, b.synonyms(d.Synonyms[0].Name)...)
	case source == SourceGroup && d.Default != nil:
		e.Synonyms = append(e.Synonyms, EntrySynonym{d.Name, d.Default, SourceDefault})
	}
	if len(e.Synonyms) > 0 {
		e.Source = e.Synonyms[0].Source
	}
	return e
}

// DescribeBroker returns the entries of the broker, sorted by name: every key in the table, plus
// the dynamic-only and per-listener keys that are set. Kafka's internal keys are omitted. Suspended
// settings count as set, because tools unset only what they see.
func DescribeBroker(b *Broker) []Entry {
	if len(b.suspended) > 0 {
		stored := maps.Clone(b.own)
		maps.Copy(stored, b.suspended)
		b, _ = b.start.overlay(b.shared, stored)
	}
	messages := b.flushMessages("", nil)
	entries := make([]Entry, 0, len(brokerTable.sorted))
	for _, d := range brokerTable.sorted {
		if !d.Internal {
			entries = append(entries, brokerFlush.describe(b.describe(d), messages))
		}
	}
	for key, v := range b.values {
		if _, base := brokerTable.byName[key]; !base && v.def.Update != ReadOnly {
			entries = append(entries, b.describe(v.def))
		}
	}
	slices.SortFunc(entries, func(a, b Entry) int { return strings.Compare(a.Name, b.Name) })
	return entries
}

// DescribeBrokerDefaults returns the entries of the cluster-wide dynamic defaults, sorted by name.
func DescribeBrokerDefaults(b *Broker) []Entry {
	entries := make([]Entry, 0, len(b.shared))
	for _, key := range sortedKeys(b.shared) {
		d, ok := dynamicDef(key)
		if !ok {
			panic("configs: " + key + " is set dynamically but has no definition")
		}
		value := b.shared[key]
		e := Entry{
			Name: key, Value: &value, Source: SourceDynamicDefault, Type: d.Type,
			ReadOnly: d.Update == ReadOnly, Sensitive: d.Sensitive(), Doc: d.Doc,
		}
		if e.Sensitive {
			e.Value = nil
		}
		e.Synonyms = []EntrySynonym{{key, e.Value, e.Source}}
		entries = append(entries, e)
	}
	return entries
}

func (b *Broker) describe(d *Def) Entry {
	e := Entry{
		Name: d.Name, Value: b.values[d.Name].text, Source: SourceDefault, Type: d.Type,
		ReadOnly: d.Update == ReadOnly, Sensitive: d.Sensitive(), Synonyms: b.synonyms(d.Name), Doc: d.Doc,
	}
	if e.Sensitive {
		e.Value = nil
	}
	if len(e.Synonyms) > 0 {
		e.Source = e.Synonyms[0].Source
	}
	return e
}

// brokerSynonyms groups the broker keys that express one setting in different units, highest
// precedence first (Kafka's DynamicBrokerConfig.brokerConfigSynonyms).
var brokerSynonyms = [][]string{
	{"log.roll.ms", "log.roll.hours"},
	{"log.roll.jitter.ms", "log.roll.jitter.hours"},
	{"log.retention.ms", "log.retention.minutes", "log.retention.hours"},
}

// synonymsOf returns the keys that a broker key's value may come from.
func synonymsOf(key string) []string {
	if key == "log.flush.interval.ms" {
		return []string{key, "log.flush.scheduler.interval.ms"}
	}
	if _, base, ok := splitListenerKey(key); ok {
		return []string{key, base}
	}
	for _, group := range brokerSynonyms {
		if slices.Contains(group, key) {
			return group
		}
	}
	return []string{key}
}

// MayBeSecret reports whether the value of a broker key must be hidden. As in Kafka, that includes unknown keys.
func MayBeSecret(key string) bool {
	d, ok := findDef(foldListener(key))
	return !ok || d.Sensitive()
}

// synonyms lists the sources of a broker key's value in order of precedence: per-broker dynamic,
// cluster-wide dynamic, static, default. Within a source, the order is that of synonymsOf. As in
// Kafka, nothing is listed before the key itself.
func (b *Broker) synonyms(key string) []EntrySynonym {
	start := b
	if b.start != nil {
		start = b.start
	}
	var out []EntrySynonym
	add := func(name string, source Source, value *string) {
		if value == nil || len(out) == 0 && name != key {
			return
		}
		if d, ok := findDef(name); ok && d.Sensitive() {
			value = nil
		}
		out = append(out, EntrySynonym{name, value, source})
	}
	names := synonymsOf(key)
	for _, layer := range []struct {
		source Source
		value  func(name string) *string
	}{
		{SourceDynamicBroker, textOf(b.own)},
		{SourceDynamicDefault, textOf(b.shared)},
		{SourceStaticBroker, func(name string) *string {
			if v, ok := start.values[name]; ok && v.setting.Layer != FromDefault {
				return v.text
			}
			return nil
		}},
		{SourceDefault, func(name string) *string {
			if d, ok := brokerTable.byName[name]; ok {
				return d.Default
			}
			return nil
		}},
	} {
		for _, name := range names {
			add(name, layer.source, layer.value(name))
		}
	}
	return out
}

func textOf(settings map[string]string) func(name string) *string {
	return func(name string) *string {
		if text, ok := settings[name]; ok {
			return &text
		}
		return nil
	}
}
