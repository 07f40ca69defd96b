package configs

import (
	"errors"
	"strings"
	"time"

	"kserver/protocol"
)

// The group keys that the code refers to more than once.
const (
	keyDeadLetterTopic = "errors.deadletterqueue.topic.name"
	keyRackAwareTags   = "streams.rack.aware.assignment.tags"
)

// ValidateGroup checks a group's configuration against the range of each key and against this
// broker's limits (Kafka's GroupConfig.validate). The error is a *protocol.Error of code
// INVALID_CONFIG with Kafka's message.
func ValidateGroup(b *Broker, overrides map[string]string) error {
	keys := sortedKeys(overrides)
	for _, key := range keys {
		if _, ok := groupTable.byName[key]; !ok {
			return protocol.Errorf(protocol.InvalidConfig, "Unknown group config name: %s", key)
		}
	}
	if hasDuplicates(overrides[keyRackAwareTags]) {
		return protocol.Errorf(protocol.InvalidConfig, "%s must not contain duplicate tag keys.", keyRackAwareTags)
	}
	parsed := make(map[string]any, len(keys))
	for _, key := range keys {
		v, err := groupTable.byName[key].Parse(overrides[key])
		if invalid, ok := errors.AsType[*ValueError](err); ok {
			return protocol.Errorf(protocol.InvalidConfig, "%s", invalid.Error())
		}
		parsed[key] = v
	}
	for _, key := range keys {
		if n, ok := parsed[key].(int64); ok {
			if err := b.checkGroupBounds(key, n); err != nil {
				return err
			}
		}
	}
	if name, ok := parsed["streams.assignor.name"]; ok && name != "sticky" {
		return protocol.Errorf(protocol.InvalidConfig,
			"streams.assignor.name '%s' is not a registered task assignor. Registered assignors are: [sticky].", name)
	}
	for _, kind := range []string{"consumer", "share", "streams"} {
		if err := b.checkSessionExceedsHeartbeat(kind, parsed); err != nil {
			return err
		}
	}
	if name, _ := parsed[keyDeadLetterTopic].(string); strings.HasPrefix(name, "__") {
		return protocol.Errorf(protocol.InvalidConfig, "%s: DLQ topic name must not start with '__'", keyDeadLetterTopic)
	}
	return nil
}

// hasDuplicates reports whether the text of a list has an item twice. Def.Parse would drop the second.
func hasDuplicates(list string) bool {
	items, _ := parse(List, list)
	return len(once(items.([]string))) < len(items.([]string))
}

// checkGroupBounds checks a number against the broker's limits for the key (see groupBounds), if
// there are any.
func (b *Broker) checkGroupBounds(key string, n int64) error {
	leastKey, mostKey := groupBounds(key)
	least, hasLeast := b.values[leastKey].parsed.(int64)
	most, hasMost := b.values[mostKey].parsed.(int64)
	switch {
	case hasLeast && hasMost && (n < least || n > most):
		return protocol.Errorf(protocol.InvalidConfig, "%s must be in the range %d to %d inclusive.", key, least, most)
	case hasLeast && n < least:
		return protocol.Errorf(protocol.InvalidConfig, "%s must be greater than or equal to %d", key, least)
	case hasMost && n > most:
		return protocol.Errorf(protocol.InvalidConfig, "%s must be less than or equal to %d", key, most)
	}
	return nil
}

// checkSessionExceedsHeartbeat checks that the session timeout is greater than the heartbeat
// interval, if the group overrides either of them.
func (b *Broker) checkSessionExceedsHeartbeat(kind string, parsed map[string]any) error {
	session, heartbeat := kind+".session.timeout.ms", kind+".heartbeat.interval.ms"
	_, setsSession := parsed[session]
	_, setsHeartbeat := parsed[heartbeat]
	effective := func(key string) int64 {
		if v, ok := parsed[key].(int64); ok {
			return v
		}
		return b.topicDefault(groupTable.byName[key]).parsed.(int64)
	}
	if (setsSession || setsHeartbeat) && effective(session) <= effective(heartbeat) {
		return protocol.Errorf(protocol.InvalidConfig, "%s must be greater than %s", session, heartbeat)
	}
	return nil
}

// GroupTimes are the timeouts and intervals of a group with server-side assignment.
type GroupTimes struct {
	Session    time.Duration // a member without a heartbeat for this long is fenced
	Heartbeat  time.Duration // the heartbeat interval
	Assignment time.Duration // the minimum time between two target assignments
	Series     time.Duration // the heartbeat interval while a large group changes repeatedly; 0 keeps Heartbeat
}

// GroupTimes returns the effective times of a group of kind consumer, share or streams. Overrides
// are clamped to the broker's limits, which may have changed since the overrides were set.
func (b *Broker) GroupTimes(kind string, overrides map[string]string) GroupTimes {
	effective := func(rest string) time.Duration { return millis(b.groupNumber(kind+"."+rest, overrides)) }
	return GroupTimes{
		Session: effective("session.timeout.ms"), Heartbeat: effective("heartbeat.interval.ms"), Assignment: effective("assignment.interval.ms"),
		Series: millis(b.values["group.series.heartbeat.interval.ms"].parsed.(int64)),
	}
}

// StreamsSettings are the settings that a streams group can override, other than GroupTimes.
type StreamsSettings struct {
	InitialDelay time.Duration // how long the first assignment waits for more members
	Standbys     int           // standby replicas of each stateful task

	// The coordinator passes these two to the members.
	AcceptableRecoveryLag int64 // in records
	TaskOffsetInterval    time.Duration
	// RackAwareTags are the client tags that each member is expected to set. The slice is shared: do not change it.
	RackAwareTags []string
}

// StreamsSettings returns the effective settings of a streams group, clamped as in GroupTimes.
func (b *Broker) StreamsSettings(overrides map[string]string) StreamsSettings {
	tags, _ := b.groupValue(keyRackAwareTags, overrides)
	return StreamsSettings{
		InitialDelay: millis(b.groupNumber("streams.initial.rebalance.delay.ms", overrides)),
		Standbys:     int(b.groupNumber("streams.num.standby.replicas", overrides)),

		AcceptableRecoveryLag: b.groupNumber("streams.acceptable.recovery.lag", overrides),
		TaskOffsetInterval:    millis(b.groupNumber("streams.task.offset.interval.ms", overrides)),
		RackAwareTags:         tags.([]string),
	}
}

// groupValue returns a group's override for a key, or the default. The overrides were validated when
// they were set, so one that does not parse is ignored.
func (b *Broker) groupValue(key string, overrides map[string]string) (v any, overridden bool) {
	d := groupTable.byName[key]
	if text, ok := overrides[key]; ok {
		if v, err := d.Parse(text); err == nil {
			return v, true
		}
	}
	return b.topicDefault(d).parsed, false
}

// groupNumber returns a group's override for a numeric key, clamped to the broker's limits, or the default.
func (b *Broker) groupNumber(key string, overrides map[string]string) int64 {
	v, overridden := b.groupValue(key, overrides)
	n := v.(int64)
	if !overridden {
		return n
	}
	least, most := groupBounds(key)
	if bound, ok := b.values[least].parsed.(int64); ok {
		n = max(n, bound)
	}
	if bound, ok := b.values[most].parsed.(int64); ok {
		n = min(n, bound)
	}
	return n
}

// groupBounds returns the broker keys that limit a group setting: group.<kind>.min.<rest> and
// group.<kind>.max.<rest>, without the "num." of a count.
func groupBounds(key string) (least, most string) {
	kind, rest, _ := strings.Cut(key, ".")
	rest = strings.TrimPrefix(rest, "num.")
	return "group." + kind + ".min." + rest, "group." + kind + ".max." + rest
}
