package partlog

import (
	"math"
	"time"

	"kserver/protocol/recordbatch"
)

// LogConfig holds one topic's settings, by Kafka's names. Times are milliseconds, because they are compared
// with record timestamps and because Kafka's "never" (2^63-1) does not fit a time.Duration.
// A LogConfig is a value: the log keeps its own copy. The log works with every value that Kafka's
// topic keys accept, so a topic's settings never prevent its logs from being opened.
type LogConfig struct {
	SegmentBytes       int   // segment.bytes; default 1 GiB
	SegmentMs          int64 // segment.ms; default 7 days
	SegmentJitterMs    int64 // segment.jitter.ms; default 0
	SegmentIndexBytes  int   // segment.index.bytes; default 10 MiB
	IndexIntervalBytes int   // index.interval.bytes; default 4096

	RetentionMs       int64 // retention.ms; -1 is forever; default 7 days
	RetentionBytes    int64 // retention.bytes; -1 is no limit, the default
	FileDeleteDelayMs int64 // file.delete.delay.ms; default 60000
	Delete            bool  // cleanup.policy has delete
	Compact           bool  // cleanup.policy has compact

	// RetentionFromAppend means that nobody has set RetentionMs. It then counts from the later of a record's timestamp and its append.
	RetentionFromAppend bool
	// FromAppendUntil is the time before which RetentionMs counts so although it is set, in Unix milliseconds.
	FromAppendUntil int64
	// RetentionHeldUntil is the time before which RetentionMs does not apply, in Unix milliseconds. A restore sets it.
	RetentionHeldUntil int64
	// Mirror limits retention to the records that another cluster has deleted; see Log.SetSourceStart.
	Mirror bool
	// CompactionDelayMs is like MinCompactionLagMs, but counts from the time at which a segment was written, not from its timestamps.
	CompactionDelayMs int64

	// Tiered (remote.storage.enable) lets the log start below its first segment. The local limits apply
	// only then, and only to uploaded segments; a negative value is no limit.
	Tiered              bool
	LocalRetentionMs    int64 // local.retention.ms
	LocalRetentionBytes int64 // local.retention.bytes

	// MinCleanableRatio (min.cleanable.dirty.ratio) is the fraction of uncompacted bytes at which a log
	// becomes eligible for compaction; default 0.5, range 0..1.
	MinCleanableRatio  float64
	MinCompactionLagMs int64 // min.compaction.lag.ms; default 0
	MaxCompactionLagMs int64 // max.compaction.lag.ms; default never; it also bounds segment.ms of a compacted log
	DeleteRetentionMs  int64 // delete.retention.ms, for tombstones and markers; default 24 h

	MaxMessageBytes int   // max.message.bytes, of a whole batch; default 1048588
	MaxRecordBytes  int   // max.decompressed.message.bytes, of one record of a compressed batch; 0 is no limit, the default
	FlushMessages   int64 // flush.messages; 1 (our default) syncs before the ack; above 1 ("relaxed") acks do not wait
	FlushMs         int64 // flush.ms; syncs a relaxed log at least this often; default never

	LogAppendTime bool  // message.timestamp.type is LogAppendTime
	BeforeMaxMs   int64 // message.timestamp.before.max.ms; default no limit
	AfterMaxMs    int64 // message.timestamp.after.max.ms; default 1 h

	CompressionType  recordbatch.CompressionType // compression.type; default producer
	CompressionLevel int                         // compression.<codec>.level; recordbatch.DefaultLevel is the codec's own

	// HeaderOnly (compressed.batch.validation is header) stores compressed batches without reading their
	// records, where recordbatch.ValidateOptions.SkipsRecords allows it.
	HeaderOnly bool

	provisional bool // the topic's settings are not known yet; see FoundLogConfig
}

// RetentionMsAt returns the age from which records are deleted at a time, in Unix milliseconds, or -1.
func (c *LogConfig) RetentionMsAt(now int64) int64 {
	if !c.Delete || now < c.RetentionHeldUntil {
		return -1
	}
	return c.RetentionMs
}

// CountsFromAppend reports whether the age of a record counts from its append, if that is later than its timestamp. A mirror
// follows its source instead.
func (c *LogConfig) CountsFromAppend(now int64) bool {
	return c.Delete && (c.RetentionFromAppend || now < c.FromAppendUntil) && !c.Mirror
}

// untiered reports whether the topic is known not to use tiered storage.
func (c *LogConfig) untiered() bool { return !c.Tiered && !c.provisional }

// ErasesInTime reports whether the topic is compacted and sets max.compaction.lag.ms.
func (c *LogConfig) ErasesInTime() bool { return c.Compact && c.MaxCompactionLagMs < math.MaxInt64 }

// DefaultLogConfig is Kafka's default for every topic config, except flush.messages, which is 1: an
// acknowledged record is durable.
func DefaultLogConfig() LogConfig {
	const week = 7 * 24 * 60 * 60 * 1000
	return LogConfig{
		SegmentBytes: 1 << 30, SegmentMs: week, SegmentIndexBytes: 10 << 20, IndexIntervalBytes: 4096,
		RetentionMs: week, RetentionBytes: -1, FileDeleteDelayMs: 60000, Delete: true,
		MaxMessageBytes: 1<<20 + 12, FlushMessages: 1, FlushMs: math.MaxInt64,
		BeforeMaxMs: math.MaxInt64, AfterMaxMs: 60 * 60 * 1000,
		MinCleanableRatio: 0.5, MaxCompactionLagMs: math.MaxInt64, DeleteRetentionMs: 24 * 60 * 60 * 1000,
	}
}

// FoundLogConfig is the configuration of a log found on disk, until the caller sets the topic's own.
// It deletes no records, because the topic may be configured to keep them.
func FoundLogConfig() LogConfig {
	cfg := DefaultLogConfig()
	cfg.Delete, cfg.provisional = false, true
	return cfg
}

// MsDuration converts a topic setting, for which the largest value means never.
func MsDuration(ms int64) time.Duration {
	if ms > math.MaxInt64/int64(time.Millisecond) {
		return math.MaxInt64
	}
	return time.Duration(ms) * time.Millisecond
}
