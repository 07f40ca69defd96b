package configs

import (
	"fmt"
	"slices"

	"kserver/engine"
	"kserver/protocol/recordbatch"
)

// Topic is the effective configuration of a topic.
type Topic struct {
	// Log is the configuration of the topic's logs.
	Log engine.LogConfig
	// MinInsyncReplicas (min.insync.replicas) is the smallest ISR that accepts writes with acks=all. It is 0 if neither
	// the topic nor the broker sets it: protocol.DefaultMinISR then applies.
	MinInsyncReplicas int
	// ThrottledLeaders and ThrottledFollowers are the replicas that are throttled on the leader and
	// on the follower (leader.replication.throttled.replicas,
	// follower.replication.throttled.replicas).
	ThrottledLeaders, ThrottledFollowers Replicas
	// AcceptsDeadLetters is errors.deadletterqueue.group.enable.
	AcceptsDeadLetters bool
	// CopyDisabled (remote.log.copy.disable) stops the uploads of a tiered topic.
	CopyDisabled bool
	// DeleteOnDisable (remote.log.delete.on.disable) deletes the remote records of a topic that is not tiered.
	DeleteOnDisable bool
	// CopyLagMs and CopyLagBytes (remote.copy.lag.ms, remote.copy.lag.bytes) delay uploads.
	CopyLagMs, CopyLagBytes int64
	// Schemas says which schemas the records must name.
	Schemas SchemaValidation
}

// ResolveTopic returns the effective configuration of a topic with the given overrides on this broker. The error
// is a *protocol.Error of code INVALID_CONFIG.
func ResolveTopic(b *Broker, overrides map[string]string) (Topic, error) {
	values, err := b.topicValues(overrides)
	if err != nil {
		return Topic{}, err
	}
	return b.resolved("", overrides, values), nil
}

// ResolveStored is ResolveTopic for overrides that were validated when they were set. It never
// fails: the topic stays available even if this release does not understand an override, or the
// override now conflicts with the broker's settings. Overrides that do not parse are skipped and
// returned as errors. If one of them is in removalKeys, deletion and compaction are turned off for
// the topic. The name "" stands for any topic that is not internal.
func ResolveStored(b *Broker, topic string, overrides map[string]string) (_ Topic, ignored []error) {
	values := b.topicDefaults()
	for _, key := range sortedKeys(overrides) {
		d, ok := topicTable.byName[key]
		if !ok {
			ignored = append(ignored, fmt.Errorf("unknown topic config name: %s", key))
			continue
		}
		parsed, err := d.Parse(overrides[key])
		if err != nil {
			ignored = append(ignored, unreadable(key, err))
			v := values[key]
			v.unreadable = true
			values[key] = v
			continue
		}
		values[key] = newTopicValue(d, parsed)
	}
	if err := topicFlush.check(overrides); err != nil {
		ignored = append(ignored, fmt.Errorf("records are synced: %w", err))
	}
	return b.resolved(topic, overrides, values), ignored
}

func (b *Broker) resolved(topic string, overrides map[string]string, values topicValues) Topic {
	log := logConfig(values, b.flushMessages(topic, overrides))
	_, ownRetention := overrides[keyRetentionMs]
	isStatic := func(s Synonym) bool { return b.values[s.Name].setting.Layer != FromDefault }
	log.RetentionFromAppend = !ownRetention && !slices.ContainsFunc(topicSynonyms[keyRetentionMs], isStatic) && RetentionUnset(b.shared, b.own)
	return Topic{
		Log: log, MinInsyncReplicas: b.minISR(overrides),
		ThrottledLeaders: values[keyLeadersThrottled].parsed.([]string), ThrottledFollowers: values[keyFollowersThrottled].parsed.([]string),
		AcceptsDeadLetters: values.boolean(AcceptsDeadLetters), CopyDisabled: values.boolean(keyCopyDisable),
		DeleteOnDisable: values.boolean(keyDeleteOnDisable) && !values[keyRemoteStorage].unreadable,
		CopyLagMs:       values.long("remote.copy.lag.ms"), CopyLagBytes: values.long("remote.copy.lag.bytes"),
		Schemas: schemaValidation(values),
	}
}

// ResolveLogConfig returns the part of ResolveTopic that the log needs.
func ResolveLogConfig(b *Broker, overrides map[string]string) (engine.LogConfig, error) {
	t, err := ResolveTopic(b, overrides)
	return t.Log, err
}

// removalKeys decide which records are removed from a topic, and when.
var removalKeys = []string{keyCleanupPolicy, keyRetentionMs, keyRetentionBytes, keyMinCompaction, keyDeleteRetention}

// unreadable returns the error for a stored topic or broker value that does not parse. If the key
// controls the removal of records, the error says that removal is suspended.
func unreadable(key string, err error) error {
	for _, name := range removalKeys {
		if name == key || slices.ContainsFunc(topicTable.byName[name].Synonyms, func(s Synonym) bool { return s.Name == key }) {
			return fmt.Errorf("no records are deleted until %s has a valid value: %w", key, err)
		}
	}
	return err
}

// topicValues are the effective values of a topic by key.
type topicValues map[string]topicValue

func (v topicValues) long(key string) int64   { return v[key].parsed.(int64) }
func (v topicValues) integer(key string) int  { return int(v.long(key)) }
func (v topicValues) text(key string) string  { return v[key].parsed.(string) }
func (v topicValues) boolean(key string) bool { return v[key].parsed.(bool) }

// noRecordLimit is the default and maximum of max.decompressed.message.bytes.
const noRecordLimit = 2147483639

func logConfig(v topicValues, flushMessages int64) engine.LogConfig {
	policies := v[keyCleanupPolicy].parsed.([]string)
	c := engine.LogConfig{
		SegmentBytes:       v.integer("segment.bytes"),
		SegmentMs:          v.long("segment.ms"),
		SegmentJitterMs:    v.long("segment.jitter.ms"),
		SegmentIndexBytes:  v.integer("segment.index.bytes"),
		IndexIntervalBytes: v.integer("index.interval.bytes"),
		RetentionMs:        max(-1, v.long(keyRetentionMs)),
		RetentionBytes:     max(-1, v.long(keyRetentionBytes)),
		FileDeleteDelayMs:  v.long("file.delete.delay.ms"),
		Delete:             slices.Contains(policies, "delete"),
		Compact:            slices.Contains(policies, "compact"),
		MinCleanableRatio:  v["min.cleanable.dirty.ratio"].parsed.(float64),
		MinCompactionLagMs: v.long(keyMinCompaction),
		MaxCompactionLagMs: v.long(keyMaxCompaction),
		DeleteRetentionMs:  v.long(keyDeleteRetention),
		MaxMessageBytes:    v.integer("max.message.bytes"),
		FlushMessages:      flushMessages,
		FlushMs:            v.long("flush.ms"),
		LogAppendTime:      v.text("message.timestamp.type") == "LogAppendTime",
		BeforeMaxMs:        v.long("message.timestamp.before.max.ms"),
		AfterMaxMs:         v.long("message.timestamp.after.max.ms"),
		HeaderOnly:         v.text(BatchValidation) == "header",
	}
	if v.boolean(keyRemoteStorage) {
		// The broker's default policy may have become compact since the topic was validated.
		c.Tiered, c.Compact = true, false
		c.LocalRetentionMs = v.localRetention(keyRetentionMs, keyLocalRetentionMs)
		c.LocalRetentionBytes = v.localRetention(keyRetentionBytes, keyLocalRetentionBytes)
	}
	if slices.ContainsFunc(removalKeys, func(key string) bool { return v[key].unreadable }) {
		c.Delete, c.Compact = false, false
	}
	if limit := v.integer("max.decompressed.message.bytes"); limit < noRecordLimit {
		c.MaxRecordBytes = limit
	}
	if v[keyInternalSegment].parsed != nil {
		c.SegmentBytes = v.integer(keyInternalSegment)
	}
	c.CompressionType, c.CompressionLevel = compression(v)
	return c
}

// compression returns the codec and the compression level of stored batches.
func compression(v topicValues) (recordbatch.CompressionType, int) {
	name := v.text("compression.type")
	t, ok := recordbatch.ParseCompressionType(name)
	if !ok {
		panic("configs: compression.type " + name + " passed validation but has no codec")
	}
	level, hasLevel := v["compression."+name+".level"]
	if !hasLevel || level.parsed.(int64) == -1 && name == "gzip" {
		return t, recordbatch.DefaultLevel
	}
	return t, int(level.parsed.(int64))
}
