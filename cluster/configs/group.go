package configs

import (
	"errors"
	"strings"
	"time"

	"kserver/protocol"
)

// ValidateGroup checks the configuration given for a group against the bounds of each key and those this broker
// sets (Kafka's GroupConfig.validate). The error is a *protocol.Error of code INVALID_CONFIG with Kafka's message.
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

// checkGroupBounds checks a number against groupBounds, where the broker has such keys.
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

// checkSessionExceedsHeartbeat checks that a member of a group of that kind is heard of more often than it times
// out, if the group sets one of both.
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

// GroupTimes are the times of a group that the coordinator assigns to.
type GroupTimes struct {
	Session    time.Duration // a member that is silent as long is fenced
	Heartbeat  time.Duration // how often a member is to be heard of
	Assignment time.Duration // the least between two target assignments
	Series     time.Duration // how often, while a large group changes again and again; 0 for no more than else
}

// GroupTimes gives the times of a group of the kind consumer, share or streams, which may have settings of its own. The
// broker's bounds may have changed since those were made, and go before them.
func (b *Broker) GroupTimes(kind string, overrides map[string]string) GroupTimes {
	effective := func(rest string) time.Duration { return millis(b.groupNumber(kind+"."+rest, overrides)) }
	return GroupTimes{
		Session: effective("session.timeout.ms"), Heartbeat: effective("heartbeat.interval.ms"), Assignment: effective("assignment.interval.ms"),
		Series: millis(b.values["group.series.heartbeat.interval.ms"].parsed.(int64)),
	}
}

// StreamsSettings are what a streams group may set for itself beyond its times.
type StreamsSettings struct {
	InitialDelay time.Duration // the first assignment waits as long for more members
	Standbys     int           // copies of each task with state
}

// StreamsSettings gives those of a group, as GroupTimes does.
func (b *Broker) StreamsSettings(overrides map[string]string) StreamsSettings {
	return StreamsSettings{
		InitialDelay: millis(b.groupNumber("streams.initial.rebalance.delay.ms", overrides)),
		Standbys:     int(b.groupNumber("streams.num.standby.replicas", overrides)),
	}
}

// groupNumber is a number that a group may set for itself, within the broker's bounds.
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

// groupBounds names the broker's bounds for a setting of groups: group.<kind>.min.<rest> and group.<kind>.max.<rest>.
func groupBounds(key string) (least, most string) {
	kind, rest, _ := strings.Cut(key, ".")
	if rest == "num.standby.replicas" {
		rest = "standby.replicas"
	}
	return "group." + kind + ".min." + rest, "group." + kind + ".max." + rest
}
