package configs

import (
	"errors"
	"math"
	"slices"

	"kserver/protocol"
)

// The topic keys that the code refers to by name. The others appear only in the table.
const (
	keyCleanupPolicy   = "cleanup.policy"
	keyMinCompaction   = "min.compaction.lag.ms"
	keyMaxCompaction   = "max.compaction.lag.ms"
	keyRetentionMs     = "retention.ms"
	keyRetentionBytes  = "retention.bytes"
	keyDeleteRetention = "delete.retention.ms"
	keyInternalSegment = "internal.segment.bytes"
)

// BatchValidation is the topic key that selects header-only validation, and DefaultBatchValidation the
// broker key with its default. Only kserver has them.
const (
	BatchValidation        = "compressed.batch.validation"
	DefaultBatchValidation = "log." + BatchValidation
)

// ValidateTopic validates the overrides of a topic as Kafka's controller does: names, values,
// ranges and the relations between keys. It ignores the broker's defaults; ResolveTopic includes
// them. The error is a *protocol.Error of code INVALID_CONFIG with Kafka's message.
func ValidateTopic(overrides map[string]string) error {
	parsed, err := parseTopic(overrides)
	if err != nil {
		return err
	}
	return checkTopicRelations(func(key string) any {
		if v, ok := parsed[key]; ok {
			return v
		}
		return kafkaDefault(topicTable.byName[key])
	})
}

// ValidTopicSetting reports whether key is a topic setting and value is valid for it, whatever the other settings are.
func ValidTopicSetting(key, value string) bool {
	_, err := parseTopic(map[string]string{key: value})
	return err == nil
}

// kafkaDefault is the parsed default of a key, nil for null.
func kafkaDefault(d *Def) any {
	if d.Default == nil {
		return nil
	}
	v, problem := parse(d.Type, *d.Default)
	if problem != "" {
		panic("configs: invalid default for " + d.Name + ": " + problem)
	}
	return v
}

// parseTopic parses a topic's overrides. It checks all names first and then all values, both sorted
// by name, and then that they agree on durability.
func parseTopic(overrides map[string]string) (map[string]any, error) {
	keys := sortedKeys(overrides)
	for _, key := range keys {
		if _, ok := topicTable.byName[key]; !ok {
			return nil, protocol.Errorf(protocol.InvalidConfig, "Unknown topic config name: %s", key)
		}
	}
	parsed := make(map[string]any, len(overrides))
	for _, key := range keys {
		v, err := topicTable.byName[key].Parse(overrides[key])
		if invalid, ok := errors.AsType[*ValueError](err); ok {
			return nil, protocol.Errorf(protocol.InvalidConfig, "%s", invalid.Error())
		}
		parsed[key] = v
	}
	return parsed, topicFlush.check(overrides)
}

func sortedKeys[V any](m map[string]V) []string {
	keys := make([]string, 0, len(m))
	for key := range m {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return keys
}

// checkTopicRelations checks the effective values of a topic against each other (Kafka's LogConfig.validate).
func checkTopicRelations(value func(key string) any) error {
	if least, most := value(keyMinCompaction).(int64), value(keyMaxCompaction).(int64); least > most {
		return protocol.Errorf(protocol.InvalidConfig, "conflict topic config setting %s (%d) > %s (%d)", keyMinCompaction, least, keyMaxCompaction, most)
	}
	return nil
}

// topicValue is the effective value of one topic key.
type topicValue struct {
	parsed any // nil for null
	text   *string
	// unreadable is true if a configured value does not parse. That value is then ignored, and the other
	// fields hold the fallback value.
	unreadable bool
}

// topicDefaults returns the value every topic key has without an override.
func (b *Broker) topicDefaults() topicValues {
	defaults := make(topicValues, len(topicTable.sorted))
	for _, d := range topicTable.sorted {
		defaults[d.Name] = b.topicDefault(d)
	}
	return defaults
}

// topicDefault returns the default of a topic or group key: the value of its first non-null broker
// synonym, converted to the key's unit, or else the default in the table.
func (b *Broker) topicDefault(d *Def) (v topicValue) {
	for _, s := range d.Synonyms {
		set := b.values[s.Name]
		v.unreadable = v.unreadable || set.unreadable
		if set.text == nil {
			continue
		}
		v.parsed, v.text = set.parsed, set.text
		if n, ok := set.parsed.(int64); ok {
			v.set(d, s.scale(d, n))
		}
		return v
	}
	if d.Default != nil {
		v.set(d, kafkaDefault(d))
	}
	return v
}

// scale converts the value of the broker key to the unit of the topic key d.
func (s Synonym) scale(d *Def, n int64) int64 {
	if s.Factor == 1 && d.Name != keyRetentionMs {
		return n
	}
	return scale(n, s.Factor)
}

// checkTopicDefault checks the value of a broker key against the range of the topic key whose
// default it supplies. text is the value as written. The error is a *ValueError.
func checkTopicDefault(key, text string, parsed any) error {
	for _, d := range topicTable.sorted {
		i := slices.IndexFunc(d.Synonyms, func(s Synonym) bool { return s.Name == key })
		if i < 0 || d.Valid == nil {
			continue
		}
		if n, ok := parsed.(int64); ok {
			parsed = d.Synonyms[i].scale(d, n)
		}
		if message := d.Valid.check(key, parsed); message != "" {
			return &ValueError{Key: key, Value: text, Message: message}
		}
	}
	return nil
}

// scale converts hours or minutes to milliseconds. A negative number means no limit and becomes -1.
func scale(n, factor int64) int64 {
	switch {
	case n < 0:
		return -1
	case n > math.MaxInt64/factor:
		return math.MaxInt64
	}
	return n * factor
}

func (v *topicValue) set(d *Def, parsed any) {
	text := format(d.Type, parsed)
	v.parsed, v.text = parsed, &text
}

func newTopicValue(d *Def, parsed any) (v topicValue) {
	v.set(d, parsed)
	return v
}

// topicValues returns the effective values of a topic, overrides first.
func (b *Broker) topicValues(overrides map[string]string) (topicValues, error) {
	parsed, err := parseTopic(overrides)
	if err != nil {
		return nil, err
	}
	values := b.topicDefaults()
	for key, v := range parsed {
		values[key] = newTopicValue(topicTable.byName[key], v)
	}
	if err := checkTopicRelations(func(key string) any { return values[key].parsed }); err != nil {
		return nil, err
	}
	return values, nil
}
