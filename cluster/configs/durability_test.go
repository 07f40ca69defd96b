package configs

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"kserver/protocol"
)

// flushSettings expands "c=true m=5" to the keys of k.
func flushSettings(k flushKeys, text string) string {
	return strings.NewReplacer("c=", k.caching+"=", "m=", k.messages+"=").Replace(text)
}

// TestDurabilityLevels: the most specific level that has either key decides, and DescribeConfigs shows the result.
func TestDurabilityLevels(t *testing.T) {
	const never = math.MaxInt64
	for _, c := range []struct {
		static, shared, own, topic string
		want, internal             int64
	}{
		{"", "", "", "", 1, 1},
		{"", "", "", "c=true", never, never},
		{"", "", "", "c=true m=50", 50, 50},
		{"c=true", "", "", "", never, 1},
		{"c=true m=50", "", "", "", 50, 1},
		{"c=true", "", "", "c=false", 1, 1},
		{"c=true", "", "", "m=1", 1, 1},
		{"c=true", "m=1", "", "", 1, 1},
		{"c=false", "", "", "m=50", 50, 50},
		{"c=false", "m=50", "", "", 50, 1},
		{"c=true", "m=50", "", "", 50, 1},
		{"m=50", "", "", "", 50, 50}, // Kafka's key applies to all topics, as in Kafka
		{"m=50", "", "", "c=true", 50, 50},
		{"m=50", "", "", "c=false", 1, 1},
		{"m=50", "c=false", "", "", 1, 1},
		{"m=1", "c=true", "", "", never, 1},
		{"", "c=true", "c=false", "", 1, 1},
		{"", "m=1", "c=true", "", never, 1},
	} {
		start, err := brokerWith(flushSettings(brokerFlush, c.static))
		if err != nil {
			t.Fatal(err)
		}
		l := NewLive(start)
		ignored := l.Update(settingsOf(flushSettings(brokerFlush, c.shared)), settingsOf(flushSettings(brokerFlush, c.own)))
		b, overrides := l.Current(), settingsOf(flushSettings(topicFlush, c.topic))
		checkDescribed := func(entries []Entry, k flushKeys, want int64) {
			for _, e := range entries {
				if e.Name == k.messages && *e.Value != fmt.Sprint(want) ||
					e.Name == k.caching && e.Value != nil && isTrue(*e.Value) != (want > 1) {
					t.Errorf("%+v: %s is described as %s", c, e.Name, *e.Value)
				}
				if _, set := overrides[e.Name]; set != (e.Source == SourceTopic) {
					t.Errorf("%+v: %s has the source %d", c, e.Name, e.Source)
				}
			}
		}
		for name, want := range map[string]int64{"t": c.want, protocol.ConsumerOffsetsTopic: c.internal, protocol.SchemasTopic: c.internal} {
			if got, more := ResolveStored(b, name, overrides); got.Log.FlushMessages != want || len(ignored)+len(more) > 0 {
				t.Errorf("%+v: %s has flush.messages %d, %v %v", c, name, got.Log.FlushMessages, ignored, more)
			}
			checkDescribed(DescribeTopic(b, name, overrides), topicFlush, want)
		}
		if c.topic == "" {
			checkDescribed(DescribeBroker(b), brokerFlush, c.want)
		}
	}
}

// TestDurabilityContradictions: each level refuses a contradiction. One that is already stored syncs, and is reported.
func TestDurabilityContradictions(t *testing.T) {
	for _, text := range []string{"c=true m=1", "c=false m=2"} {
		topic, dynamic := settingsOf(flushSettings(topicFlush, text)), settingsOf(flushSettings(brokerFlush, text))
		l := NewLive(started(t, "log.flush.interval.messages", "50"))
		_, static := brokerWith(flushSettings(brokerFlush, text))
		for i, err := range []error{static, ValidateTopic(topic),
			l.CheckDynamic(false, nil, dynamic, nil), l.CheckDynamic(true, nil, nil, dynamic)} {
			if err == nil || !strings.Contains(err.Error(), "contradicts") {
				t.Errorf("%s, level %d: %v", text, i, err)
			}
		}
		if got, ignored := ResolveStored(l.Current(), "t", topic); got.Log.FlushMessages != 1 || len(ignored) != 1 {
			t.Errorf("%s in a topic: %d, %v", text, got.Log.FlushMessages, ignored)
		}
		if ignored := l.Update(dynamic, nil); l.Current().flushMessages("t", nil) != 1 || len(ignored) != 1 {
			t.Errorf("%s in the cluster: %v", text, ignored)
		}
	}
}

// TestPrintedDurability: the printed configuration starts a broker with the same durability.
func TestPrintedDurability(t *testing.T) {
	for _, text := range []string{"", "c=true", "c=false", "m=50", "c=true m=50"} {
		b, err := brokerWith(flushSettings(brokerFlush, text))
		if err != nil {
			t.Fatal(err)
		}
		var printed strings.Builder
		if err := b.Print(&printed, true); err != nil {
			t.Fatal(err)
		}
		settings, err := ParseProperties("printed", printed.String())
		if err != nil {
			t.Fatal(err)
		}
		again := mustParse(t, settings...)
		for _, topic := range []string{"t", protocol.ConsumerOffsetsTopic} {
			if got, want := again.flushMessages(topic, nil), b.flushMessages(topic, nil); got != want {
				t.Errorf("%q: %s has flush.messages %d instead of %d", text, topic, got, want)
			}
		}
	}
}
