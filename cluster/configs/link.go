package configs

import (
	"strings"
	"time"
)

// LinkDirKey names the directory with the client properties files of cluster links.
const LinkDirKey = "cluster.link.config.dir"

// MirroredKeys lists the topic settings whose effective values a mirror takes from its source. They decide which records
// a topic accepts and keeps. Replication, durability and tiering stay local.
var MirroredKeys = []string{
	"cleanup.policy", "compression.type", "delete.retention.ms", "max.compaction.lag.ms", "max.message.bytes",
	"message.timestamp.after.max.ms", "message.timestamp.before.max.ms", "message.timestamp.type", "min.cleanable.dirty.ratio",
	"min.compaction.lag.ms", "retention.bytes", "retention.ms", "segment.bytes", "segment.ms",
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
