package configs

import (
	"fmt"
	"slices"
	"strconv"
)

// StaticTopicDefaults returns the static settings of a broker from which topics inherit, as far as they are set.
func (b *Broker) StaticTopicDefaults() map[string]string {
	settings := map[string]string{}
	for _, d := range topicTable.sorted {
		for _, s := range d.Synonyms {
			if v := b.values[s.Name]; v.setting.Layer != FromDefault && v.text != nil {
				settings[s.Name] = *v.text
			}
		}
	}
	return settings
}

// Inherited holds the values that a broker gives to topics without overrides, by topic key. With it, a node can
// tell the settings of a topic on another node. It lacks min.insync.replicas if that depends on the partition.
type Inherited map[string]string

// Inherit resolves the levels of a broker's settings, lowest precedence first.
func Inherit(levels ...map[string]string) Inherited {
	b, inherited := Broker{values: map[string]value{}}, Inherited{}
	for _, d := range topicTable.sorted {
		for _, s := range d.Synonyms {
			b.values[s.Name] = brokerTable.byName[s.Name].valueIn(levels)
		}
		if v := b.topicDefault(d); v.text != nil && !v.unreadable {
			inherited[d.Name] = *v.text
		}
	}
	if !slices.ContainsFunc(levels, func(level map[string]string) bool { return level[keyMinISR] != "" }) {
		delete(inherited, keyMinISR)
	}
	messages := int64(1)
	for _, level := range levels {
		messages = brokerFlush.override(messages, level)
	}
	inherited[topicFlush.messages] = fmt.Sprint(messages)
	return inherited
}

func (d *Def) valueIn(levels []map[string]string) value {
	text := d.Default
	for _, level := range levels {
		if set, ok := level[d.Name]; ok {
			text = new(d.shown(set))
		}
	}
	if text == nil {
		return value{}
	}
	parsed, err := d.Parse(*text)
	return value{text: text, parsed: parsed, unreadable: err != nil}
}

// Value returns the value that a key has in effect for a topic with these overrides, also if another key decides it.
func (in Inherited) Value(overrides map[string]string, key string) string {
	if key == topicFlush.messages || key == topicFlush.caching {
		messages, _ := strconv.ParseInt(in[topicFlush.messages], 10, 64) // Inherit has written it
		if messages = topicFlush.override(messages, overrides); key == topicFlush.caching {
			return fmt.Sprint(messages > 1)
		}
		return fmt.Sprint(messages)
	}
	if key == "segment.bytes" && overrides[keyInternalSegment] != "" {
		key = keyInternalSegment
	}
	text := in[key]
	if own, ok := overrides[key]; ok {
		text = topicTable.byName[key].shown(own)
	}
	for _, k := range retentionUnits {
		if key == k.local && text == fmt.Sprint(sameAsTotal) {
			return in.Value(overrides, k.total)
		}
	}
	return text
}

// RetentionUnset reports whether no level of a broker's settings gives topics a retention.ms.
func RetentionUnset(levels ...map[string]string) bool {
	return !slices.ContainsFunc(topicSynonyms[keyRetentionMs], func(s Synonym) bool {
		return slices.ContainsFunc(levels, func(level map[string]string) bool { return level[s.Name] != "" })
	})
}
