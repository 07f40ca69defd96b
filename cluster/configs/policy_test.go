package configs

import (
	"strings"
	"testing"
)

func TestAllowedValues(t *testing.T) {
	for _, c := range []struct{ rule, allows, refuses string }{
		{"retention.ms:5..", "retention.ms=5 retention.ms=-1 segment.ms=1", "retention.ms=4"},
		{"retention.ms: ..5, retention.ms:9", "retention.ms=0 retention.ms=+9", "retention.ms=6 retention.ms=-1 segment.ms=1"},
		{"retention.bytes:..5", "retention.bytes=5", "retention.bytes=-7"},
		{"local.retention.ms:..5", "retention.ms=5 local.retention.ms=1", "local.retention.ms=-2 local.retention.ms=-1"},
		{"min.cleanable.dirty.ratio:0.1..0.5", "min.cleanable.dirty.ratio=.5", "min.cleanable.dirty.ratio=NaN"},
		{"cleanup.policy:compact,cleanup.policy:delete", "cleanup.policy=delete,compact", "cleanup.policy="},
		{"write.caching:FALSE", "write.caching=False flush.messages=1", "write.caching=TRUE flush.messages=2"},
		{"segment.bytes:2000000..", "segment.bytes=2000000", "internal.segment.bytes=100"},
	} {
		allowed, err := ParseAllowed(splitList(c.rule))
		if err != nil {
			t.Fatal(err)
		}
		restricted, _, _ := strings.Cut(c.rule, ":")
		for want, settings := range map[bool]string{true: c.allows, false: c.refuses} {
			for setting := range strings.FieldsSeq(settings) {
				key, value, _ := strings.Cut(setting, "=")
				if allowed.Has(restricted, Inherit().Value(map[string]string{key: value}, restricted)) != want {
					t.Errorf("%s: %s should be allowed: %t", c.rule, setting, want)
				}
			}
		}
	}
	for rule := range strings.FieldsSeq("retention.ms retention.ms=5 nope:1 retention.ms:7d retention.ms:5..4 retention.ms:-1..9 " +
		"retention.ms:-1.. cleanup.policy:remove preallocate:0..1") {
		if _, err := ParseAllowed([]string{rule}); err == nil {
			t.Errorf("%s is accepted", rule)
		}
	}
}

// Another node resolves the settings of a topic as the broker itself does.
func TestInheritAgreesWithTheBroker(t *testing.T) {
	start, err := ParseBroker(FlagSetting("log.retention.minutes", "3"), FlagSetting("log.roll.ms", "9"))
	if err != nil {
		t.Fatal(err)
	}
	shared, own := map[string]string{"log.roll.ms": "8", DefaultWriteCaching: "true"}, map[string]string{"log.roll.ms": " 7"}
	b, _ := start.overlay(shared, own)
	inherited := Inherit(start.StaticTopicDefaults(), shared, own)
	for _, e := range DescribeTopic(b, "t", nil) {
		if e.Name == keyMinISR {
			e.Value = new("") // it depends on the partition
		}
		if got := inherited.Value(nil, e.Name); got != *e.Value && *e.Value != "-2" {
			t.Errorf("%s is %s, but the broker has %s", e.Name, got, *e.Value)
		}
	}
}
