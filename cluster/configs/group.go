package configs

import (
	"errors"
	"strings"
	"time"

	"kserver/protocol"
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
	for _, kind := range []string{"consumer", "share", "streams"} {
		if err := b.checkSessionExceedsHeartbeat(kind, parsed); err != nil {
			return err
		}
	}
	return nil
}

// checkGroupBounds checks a number against the broker's limits for the key (see groupBounds), if
// there are any.
func (b *Broker) checkGroupBounds(key string, n int64) error {
	least, most := groupBounds(key)
	if bound, ok := b.values[least].parsed.(int64); ok && n < bound {
		return protocol.Errorf(protocol.InvalidConfig, "%s must be greater than or equal to %s", key, least)
	}
	if bound, ok := b.values[most].parsed.(int64); ok && n > bound {
		return protocol.Errorf(protocol.InvalidConfig, "%s must be less than or equal to %s", key, most)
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
}

// StreamsSettings returns the effective settings of a streams group, clamped as in GroupTimes.
func (b *Broker) StreamsSettings(overrides map[string]string) StreamsSettings {
	return StreamsSettings{
		InitialDelay: millis(b.groupNumber("streams.initial.rebalance.delay.ms", overrides)),
		Standbys:     int(b.groupNumber("streams.num.standby.replicas", overrides)),
	}
}

// groupNumber returns a group's override for a numeric key, clamped to the broker's limits, or the default.
func (b *Broker) groupNumber(key string, overrides map[string]string) int64 {
	d := groupTable.byName[key]
	def := b.topicDefault(d).parsed.(int64)
	text, ok := overrides[key]
	if !ok {
		return def
	}
	parsed, err := d.Parse(text)
	if err != nil {
		return def
	}
	n := parsed.(int64)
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
// group.<kind>.max.<rest>.
func groupBounds(key string) (least, most string) {
	kind, rest, _ := strings.Cut(key, ".")
	if rest == "num.standby.replicas" {
		rest = "standby.replicas"
	}
	return "group." + kind + ".min." + rest, "group." + kind + ".max." + rest
}
