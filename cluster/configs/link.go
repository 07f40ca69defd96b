package configs

import (
	"strconv"
	"strings"
	"time"
)

// LinkDirKey names the directory with the client properties files of cluster links.
const LinkDirKey = "cluster.link.config.dir"

// MirroredKeys lists the topic settings whose effective values a mirror takes from its source. They decide which records
// a topic accepts and keeps.
var MirroredKeys = []string{
	"cleanup.policy", "compression.type", "delete.retention.ms", "max.compaction.lag.ms", "max.message.bytes",
	"message.timestamp.after.max.ms", "message.timestamp.before.max.ms", "message.timestamp.type", "min.cleanable.dirty.ratio",
	"min.compaction.lag.ms", "retention.bytes", "retention.ms", "segment.bytes", "segment.ms",
}

// FlushMessages is Kafka's topic key for the records after which a log is synced.
const FlushMessages = "flush.messages"

// DurabilityKeys lists the topic settings that decide which faults an acknowledged record survives.
var DurabilityKeys = []string{FlushMessages, "flush.ms", "min.insync.replicas", "unclean.leader.election.enable"}

// MoreDurable reports whether a value of one of DurabilityKeys is valid, and protects records better than another.
func MoreDurable(key, value, than string) bool {
	a, _ := strconv.ParseInt(value, 10, 64)
	b, _ := strconv.ParseInt(than, 10, 64)
	switch {
	case !ValidTopicSetting(key, value):
		return false
	case key == "unclean.leader.election.enable":
		return !isTrue(value) && isTrue(than)
	case key == "min.insync.replicas":
		return a > b
	}
	return a < b
}

// KeepsDurability reports whether a topic with the entry here, of one of DurabilityKeys, takes the value that it had on another
// cluster. If that value was the topic's own, it also takes an equal one, so that no later default lowers it.
func KeepsDurability(here Entry, value string, own bool) bool {
	local := *here.Value
	if here.Name == "min.insync.replicas" && here.Source == SourceDefault { // it depends on the replicas, so 1 would be a step down
		return MoreDurable(here.Name, value, "1")
	}
	return MoreDurable(here.Name, value, local) || (own && value == local)
}

const (
	// MirrorSettingsInterval is how often a link reads those values. A managed source may write an audit event for each topic.
	MirrorSettingsInterval = time.Minute
	// MirrorCompactionDelay is how long a mirror leaves new records uncompacted. Its source may have stopped compacting
	// since the last read.
	MirrorCompactionDelay = MirrorSettingsInterval * 3 / 2
)

// MirrorCompacted reports whether the settings of a mirror, which always have cleanup.policy, ask for compaction.
func MirrorCompacted(settings map[string]string) bool {
	return strings.Contains(settings["cleanup.policy"], "compact")
}
