// Package dialect translates the topic settings that Redpanda and old releases of Kafka report, but Kafka 4 and kserver refuse.
// Cluster links and kserver export use it.
package dialect

import (
	"math"
	"strconv"
)

// minSegmentBytes is the least that Kafka 4 accepts.
const minSegmentBytes = 1 << 20

// Setting returns the value that comes closest to a reported one, and keeps the same records. A valid value stays as it is.
func Setting(key, value string) string {
	switch {
	case key == "cleanup.policy" && value == "none":
		return ""
	case key == "compression.type" && value == "none":
		return "producer"
	}
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil {
		return value
	}
	switch key {
	case "delete.retention.ms", "segment.ms", "max.compaction.lag.ms":
		if n < 0 { // Redpanda's value for no limit
			return strconv.FormatInt(math.MaxInt64, 10)
		}
	case "min.cleanable.dirty.ratio":
		if n < 0 {
			return "0.5" // Kafka's default; the ratio only decides when compaction runs
		}
	case "retention.ms":
		return strconv.FormatInt(max(n, -1), 10)
	case "segment.bytes":
		return strconv.FormatInt(min(max(n, minSegmentBytes), math.MaxInt32), 10)
	case "max.message.bytes":
		return strconv.FormatInt(min(n, math.MaxInt32), 10)
	}
	return value
}
