package configs

import (
	"fmt"
	"math"
	"slices"
	"strconv"

	"kserver/protocol"
)

// Two keys say whether an acknowledgement waits for the disk: write.caching, which has Redpanda's
// name, and Kafka's flush.messages. This file resolves them to one value of flush.messages. Each
// level of settings overrides the levels below it, whichever of the keys it uses.

// WriteCaching is the topic key that acknowledges records from the page cache, and DefaultWriteCaching
// the broker key with its default. Apache Kafka does not have them.
const (
	WriteCaching        = "write.caching"
	DefaultWriteCaching = "log." + WriteCaching
)

// flushKeys names the two keys of a topic or of a broker.
type flushKeys struct{ caching, messages string }

var (
	topicFlush  = flushKeys{WriteCaching, "flush.messages"}
	brokerFlush = flushKeys{DefaultWriteCaching, "log.flush.interval.messages"}
)

// read returns what one level of settings says. messages is 0 if the level has no valid value for it.
func (k flushKeys) read(settings map[string]string) (cached, synced bool, messages int64) {
	if n, err := strconv.ParseInt(trim(settings[k.messages]), 10, 64); err == nil && n > 0 {
		messages = n
	}
	text, set := settings[k.caching]
	return isTrue(text), set && !isTrue(text), messages
}

// check returns an error if one level of settings asks for both kinds of acknowledgement.
func (k flushKeys) check(settings map[string]string) error {
	if cached, synced, messages := k.read(settings); cached && messages == 1 || synced && messages > 1 {
		return protocol.Errorf(protocol.InvalidConfig, "%s=%t contradicts %s=%d: delete one of them",
			k.caching, cached, k.messages, messages)
	}
	return nil
}

// override returns flush.messages after one more level of settings. If the level contradicts
// itself, which Kafka's controller cannot prevent, records are synced.
func (k flushKeys) override(inherited int64, settings map[string]string) int64 {
	switch cached, synced, messages := k.read(settings); {
	case synced:
		return 1
	case messages > 0:
		return messages
	case cached && inherited == 1:
		return math.MaxInt64
	}
	return inherited
}

// flushMessages returns the effective flush.messages of a topic. For the topic "" without overrides,
// that is the broker's default.
func (b *Broker) flushMessages(topic string, overrides map[string]string) int64 {
	messages, chosen := int64(1), false
	for _, level := range []map[string]string{b.staticFlush(), b.shared, b.own} {
		_, set := level[DefaultWriteCaching]
		messages, chosen = brokerFlush.override(messages, level), chosen || set
	}
	if chosen && (protocol.IsInternalTopic(topic) || topic == protocol.SchemasTopic) {
		messages = 1 // offsets, transactions and schemas stay synced unless their topic itself is changed
	}
	return topicFlush.override(messages, overrides)
}

// staticFlush returns those of the two broker keys that the file, the environment or a flag sets.
func (b *Broker) staticFlush() map[string]string {
	if b.start != nil {
		b = b.start
	}
	settings := map[string]string{}
	for _, key := range []string{brokerFlush.caching, brokerFlush.messages} {
		if v := b.values[key]; v.setting.Layer != FromDefault && v.text != nil {
			settings[key] = *v.text
		}
	}
	return settings
}

// describe corrects the entry of one of the two keys if the other key has overridden it. The value then
// counts as a default, so that tools do not take it for a setting of the resource.
func (k flushKeys) describe(e Entry, messages int64) Entry {
	if !slices.Contains([]string{k.caching, k.messages}, e.Name) || e.Value == nil || e.Source == SourceTopic {
		return e
	}
	value := fmt.Sprint(messages)
	if e.Name == k.caching {
		value = fmt.Sprint(messages > 1)
	}
	if value != *e.Value {
		e.Value, e.Source, e.Synonyms = &value, SourceDefault, []EntrySynonym{{e.Name, &value, SourceDefault}}
	}
	return e
}
