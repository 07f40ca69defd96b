package group

import (
	"cmp"
	"fmt"
	"iter"
	"log/slog"
	"math"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/assign"
	"kserver/cluster/coordinator/group/streams"
	"kserver/internal/clock"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// TopicName is the internal topic that holds groups and offsets.
const TopicName = "__consumer_offsets"

// Defaults of Config, which are Kafka's, and fixed limits.
const (
	DefaultMaxSessionTimeout      = 30 * time.Minute
	DefaultInitialRebalanceDelay  = 3 * time.Second
	DefaultMaxSize                = math.MaxInt32
	DefaultShareMaxSize           = 200
	DefaultOffsetMetadataMaxBytes = 4096
	DefaultOffsetsRetention       = 7 * 24 * time.Hour
	DefaultOffsetsRetentionCheck  = 10 * time.Minute
	DefaultOffsetsTopicPartitions = 50
	DefaultPatternRefreshInterval = 10 * time.Minute
	DefaultOffsetsCommitTimeout   = 5 * time.Second
	DefaultCoordinatorLoaders     = coordinator.DefaultLoaders
	newMemberJoinTimeout          = 5 * time.Minute // fixed in Kafka, too
	maxConfigMs                   = math.MaxInt32   // Kafka's int type
	maxExpiryRecordsPerWrite      = 1000            // bounds the tombstones that are encoded at once
	maxGroupsPerExpiryStep        = 500             // bounds how long one step holds the shard
	delayBetweenExpirySteps       = 10 * time.Millisecond
	maxMemberIDPrefixBytes        = math.MaxInt16 - 64 // so that a member id fits a Kafka string
)

// Config configures the group coordinator. The comment of each field names
// Kafka's property, unit and range.
type Config struct {
	// MaxBytes is group.coordinator.max.bytes: the memory of the groups and offsets at which new groups are refused. At
	// MaxGrowthBytes, existing groups get no offsets for further partitions. 0 means no limit.
	MaxBytes, MaxGrowthBytes int64
	// Codec is offsets.topic.compression.codec.
	Codec recordbatch.Codec
	// MinSessionTimeout is group.min.session.timeout.ms: int ms. 0 allows any.
	MinSessionTimeout time.Duration
	// MaxSessionTimeout is group.max.session.timeout.ms: int ms, default 1800000.
	MaxSessionTimeout time.Duration
	// InitialRebalanceDelay is group.initial.rebalance.delay.ms: int ms, default 3000. Zero is
	// valid; a negative value selects the default.
	InitialRebalanceDelay time.Duration
	// MaxSize is group.max.size: members, at least 1, default 2147483647.
	MaxSize int
	// OffsetMetadataMaxBytes is offset.metadata.max.bytes: default 4096. As in Kafka, it counts
	// UTF-16 code units. Zero is valid; a negative value selects the default.
	OffsetMetadataMaxBytes int
	// OffsetsRetention returns offsets.retention.minutes: at least 1 minute,
	// default 10080 minutes.
	OffsetsRetention func() time.Duration
	// KeepsUsableOffsets reports whether that key is not set, so that offsets stay while they can be used; see offset_keep.go.
	// By default they do not.
	KeepsUsableOffsets func() bool
	// LogStarts finds the log start offsets of partitions, and leaves out those that it cannot get. It calls done once, possibly
	// before it returns. Required with KeepsUsableOffsets.
	LogStarts func(partitions assign.Partitions, done func(map[assign.Partition]int64))
	// OffsetsRetentionCheckInterval is offsets.retention.check.interval.ms: at
	// least 1 ms, default 600000.
	OffsetsRetentionCheckInterval time.Duration
	// OffsetsTopicPartitions is offsets.topic.num.partitions: at least 1, default 50. It applies
	// until SetPartitions sets the topic's actual partition count.
	OffsetsTopicPartitions int32
	// Consumer has the settings of consumer groups.
	Consumer ConsumerConfig
	// ShareMaxSize is group.share.max.size: members of a share group, default 200.
	ShareMaxSize int
	// ShareStates stores the delivery state of share partitions. Required to serve share groups.
	ShareStates ShareStates
	// Streams has the settings of streams groups.
	Streams StreamsConfig
	// Times returns the current timeouts and intervals of a modern group, from the broker and group
	// configs. If nil, Kafka's defaults apply.
	Times func(kind Kind, group string) configs.GroupTimes
	// OffsetsCommitTimeout is offsets.commit.timeout.ms: at least 1 ms,
	// default 5000. It bounds every wait for the log, as in Kafka 4.
	OffsetsCommitTimeout time.Duration
	// Loaders bounds the partitions loaded at once: group.coordinator.threads,
	// at least 1, default 4.
	Loaders int
	// MaxWaiting is coordinator.Config.MaxWaiting.
	MaxWaiting int
	// Background is coordinator.Config.Background.
	Background serial.Executor

	// Storage is the log of __consumer_offsets. Required.
	Storage coordinator.Storage
	// Topics resolves topic names and ids. Required.
	Topics Topics
	// Mirroring says when a topic is or was a mirror. By default none is.
	Mirroring func(topic string) Mirroring
	// Admit asks whether a group may begin to read the mirrors among some topics. It calls done once, with nil if so, possibly
	// before it returns. Required with Mirroring.
	Admit func(group string, topics []string, done func(*protocol.Error))
	// AddToTxn asks the transaction coordinator, on any broker, to add a partition to a transaction or
	// to verify it. It calls done once, possibly before it returns. If nil, transactional offset
	// commits fail.
	AddToTxn func(e TxnPartition, done func(protocol.ErrorCode))
	Timer    coordinator.Timer // required
	Clock    clock.Clock       // nil: the system clock
	Majority *clock.Majority   // nil trusts Clock
	Logger   *slog.Logger
	// NewID generates the unique part of member ids; nil: random UUIDs.
	NewID func() string
}

// DefaultConfig returns Kafka's defaults. The caller must set Storage, Topics and Timer.
func DefaultConfig() Config {
	c := Config{MinSessionTimeout: 6 * time.Second, InitialRebalanceDelay: -1, OffsetMetadataMaxBytes: -1}
	c.EnsureDefaults()
	return c
}

// EnsureDefaults sets unset fields to their defaults. For most fields, unset means zero; see the
// field comments.
func (c *Config) EnsureDefaults() {
	if c.Mirroring == nil {
		c.Mirroring = func(string) Mirroring { return Mirroring{} }
	}
	c.MaxBytes, c.MaxGrowthBytes = cmp.Or(c.MaxBytes, math.MaxInt64), cmp.Or(c.MaxGrowthBytes, math.MaxInt64)
	setDuration := func(d *time.Duration, def time.Duration) {
		if *d == 0 {
			*d = def
		}
	}
	setDuration(&c.MaxSessionTimeout, DefaultMaxSessionTimeout)
	setDuration(&c.OffsetsRetentionCheckInterval, DefaultOffsetsRetentionCheck)
	setDuration(&c.OffsetsCommitTimeout, DefaultOffsetsCommitTimeout)
	if c.InitialRebalanceDelay < 0 {
		c.InitialRebalanceDelay = DefaultInitialRebalanceDelay
	}
	if c.OffsetMetadataMaxBytes < 0 {
		c.OffsetMetadataMaxBytes = DefaultOffsetMetadataMaxBytes
	}
	if c.MaxSize == 0 {
		c.MaxSize = DefaultMaxSize
	}
	if c.Consumer.MaxSize == 0 {
		c.Consumer.MaxSize = DefaultMaxSize
	}
	if c.ShareMaxSize == 0 {
		c.ShareMaxSize = DefaultShareMaxSize
	}
	if len(c.Consumer.Assignors) == 0 {
		c.Consumer.Assignors = []string{"uniform", "range"}
	}
	setDuration(&c.Consumer.PatternRefreshInterval, DefaultPatternRefreshInterval)
	if c.Consumer.Migration == "" {
		c.Consumer.Migration = MigrateBoth
	}
	if c.Streams.MaxSize == 0 {
		c.Streams.MaxSize = DefaultMaxSize
	}
	if c.Streams.Settings == nil {
		c.Streams.Settings = func(string) configs.StreamsSettings {
			return configs.StreamsSettings{InitialDelay: DefaultInitialRebalanceDelay}
		}
	}
	if c.Streams.CreateTopic == nil {
		c.Streams.CreateTopic = func(_ streams.InternalTopic, done func(error)) {
			done(&protocol.Error{Code: protocol.TopicAuthorizationFailed})
		}
	}
	if c.Times == nil {
		c.Times = defaultTimes
	}
	if c.OffsetsTopicPartitions == 0 {
		c.OffsetsTopicPartitions = DefaultOffsetsTopicPartitions
	}
	if c.Loaders == 0 {
		c.Loaders = DefaultCoordinatorLoaders
	}
	if c.OffsetsRetention == nil {
		c.OffsetsRetention = func() time.Duration { return DefaultOffsetsRetention }
	}
	if c.KeepsUsableOffsets == nil {
		c.KeepsUsableOffsets = func() bool { return false }
	}
	if c.Clock == nil {
		c.Clock = clock.System
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.AddToTxn == nil {
		c.AddToTxn = func(_ TxnPartition, done func(protocol.ErrorCode)) { done(protocol.CoordinatorNotAvailable) }
	}
	if c.NewID == nil {
		c.NewID = randomUUID
	}
}

// Validate returns an error for the first property that is out of range, using its Kafka name.
func (c *Config) Validate() error {
	const longest = maxConfigMs * time.Millisecond
	switch {
	case c.Storage == nil, c.Topics == nil, c.Timer == nil:
		return fmt.Errorf("group: Storage, Topics and Timer are required")
	case c.MinSessionTimeout < 0 || c.MinSessionTimeout > longest:
		return fmt.Errorf("group.min.session.timeout.ms: %d is out of range", c.MinSessionTimeout.Milliseconds())
	case c.MaxSessionTimeout < c.MinSessionTimeout || c.MaxSessionTimeout > longest:
		return fmt.Errorf("group.max.session.timeout.ms: %d must be at least group.min.session.timeout.ms %d",
			c.MaxSessionTimeout.Milliseconds(), c.MinSessionTimeout.Milliseconds())
	case c.InitialRebalanceDelay > longest:
		return fmt.Errorf("group.initial.rebalance.delay.ms: %d is out of range", c.InitialRebalanceDelay.Milliseconds())
	case c.MaxSize < 1 || c.MaxSize > math.MaxInt32:
		return fmt.Errorf("group.max.size: %d must be at least 1", c.MaxSize)
	case c.OffsetsRetention() < time.Minute:
		return fmt.Errorf("offsets.retention.minutes: %v must be at least 1 minute", c.OffsetsRetention())
	case c.OffsetsRetentionCheckInterval < time.Millisecond:
		return fmt.Errorf("offsets.retention.check.interval.ms: %v must be at least 1 ms", c.OffsetsRetentionCheckInterval)
	case c.OffsetsTopicPartitions < 1:
		return fmt.Errorf("offsets.topic.num.partitions: %d must be at least 1", c.OffsetsTopicPartitions)
	case c.OffsetsCommitTimeout < time.Millisecond:
		return fmt.Errorf("offsets.commit.timeout.ms: %v must be at least 1 ms", c.OffsetsCommitTimeout)
	case c.Loaders < 1:
		return fmt.Errorf("group.coordinator.threads: %d must be at least 1", c.Loaders)
	}
	return nil
}

// ConsumerConfig has the settings of consumer groups.
type ConsumerConfig struct {
	// MaxSize is group.consumer.max.size: members, at least 1, default 2147483647.
	MaxSize int
	// Assignors is group.consumer.assignors: "uniform" and "range", the first being the default.
	Assignors []string
	// PatternRefreshInterval is group.consumer.regex.refresh.interval.ms: at least 10 s, default 10 minutes.
	PatternRefreshInterval time.Duration
	// Migration is group.consumer.migration.policy, in lower case: default bidirectional.
	Migration Migration
}

// StreamsConfig has the settings of streams groups.
type StreamsConfig struct {
	// MaxSize is group.streams.max.size: members, at least 1, default 2147483647.
	MaxSize int
	// Settings returns a group's current streams configs, other than those in Config.Times. If nil,
	// Kafka's defaults apply.
	Settings func(group string) configs.StreamsSettings
	// CreateTopic creates an internal topic of an application, unless it exists. It calls done once,
	// possibly before it returns. If nil, every creation fails with TOPIC_AUTHORIZATION_FAILED.
	CreateTopic func(t streams.InternalTopic, done func(error))
}

// defaultTimes returns Kafka's default timeouts and intervals, for every group type.
func defaultTimes(Kind, string) configs.GroupTimes {
	return configs.GroupTimes{Session: 45 * time.Second, Heartbeat: 5 * time.Second, Assignment: time.Second}
}

// TopicInfo is the topic metadata that the coordinator needs.
type TopicInfo struct {
	Name       string
	ID         [16]byte
	Partitions int32 // 0 .. Partitions-1 exist
}

// Topics resolves topics; the metadata image satisfies it through an adapter.
// Methods may be called concurrently and must not block.
type Topics interface {
	TopicByName(name string) (TopicInfo, bool)
	TopicByID(id [16]byte) (TopicInfo, bool)
	// TopicsFrom iterates over the topics in name order, starting at name.
	TopicsFrom(name string) iter.Seq[TopicInfo]
	// Version changes whenever a topic is created, deleted or changed.
	Version() int64
}
