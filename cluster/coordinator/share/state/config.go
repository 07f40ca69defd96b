package state

import (
	"fmt"
	"log/slog"
	"time"

	"kserver/cluster/coordinator"
	"kserver/internal/clock"
	"kserver/internal/serial"
)

// TopicName is the internal topic that holds the state of share groups.
const TopicName = "__share_group_state"

// Defaults for Config. They match Kafka's.
const (
	DefaultUpdatesPerSnapshot   = 500
	DefaultPruneInterval        = 5 * time.Minute
	DefaultColdSnapshotInterval = 5 * time.Minute
	DefaultWriteTimeout         = 5 * time.Second
	DefaultTopicPartitions      = 50
)

// Config configures the share coordinator. The comment of each field names Kafka's property.
type Config struct {
	// UpdatesPerSnapshot is share.coordinator.snapshot.update.records.per.snapshot: the number of
	// update records between two snapshots of a state.
	UpdatesPerSnapshot int
	// PruneInterval is share.coordinator.state.topic.prune.interval.ms.
	PruneInterval time.Duration
	// ColdSnapshotInterval is share.coordinator.cold.partition.snapshot.interval.ms.
	ColdSnapshotInterval time.Duration
	// WriteTimeout is share.coordinator.write.timeout.ms.
	WriteTimeout time.Duration
	// Loaders is share.coordinator.threads: the number of partitions that load concurrently.
	Loaders int
	// MaxWaiting is coordinator.Config.MaxWaiting.
	MaxWaiting int
	// TopicPartitions is share.coordinator.state.topic.num.partitions. It applies until SetPartitions
	// gives the topic's real partition count.
	TopicPartitions int32

	// Storage is the log of __share_group_state. Required.
	Storage coordinator.Storage
	// Prune deletes the records of a partition before an offset. It must not block. Required.
	Prune func(partition int32, before int64)
	// Exists reports whether the cluster has a partition. Required.
	Exists func(topic [16]byte, partition int32) bool

	Timer      coordinator.Timer // required
	Clock      clock.Clock       // nil: the system's
	Background serial.Executor   // see coordinator.Config
	Logger     *slog.Logger
}

// EnsureDefaults fills in what is unset.
func (c *Config) EnsureDefaults() {
	for _, d := range []struct {
		value *time.Duration
		unset time.Duration
	}{{&c.PruneInterval, DefaultPruneInterval}, {&c.ColdSnapshotInterval, DefaultColdSnapshotInterval}, {&c.WriteTimeout, DefaultWriteTimeout}} {
		if *d.value == 0 {
			*d.value = d.unset
		}
	}
	if c.UpdatesPerSnapshot == 0 {
		c.UpdatesPerSnapshot = DefaultUpdatesPerSnapshot
	}
	if c.TopicPartitions == 0 {
		c.TopicPartitions = DefaultTopicPartitions
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
}

// Validate returns an error for the first invalid field.
func (c *Config) Validate() error {
	switch {
	case c.Prune == nil, c.Exists == nil:
		return fmt.Errorf("share state: Prune and Exists are required")
	case c.UpdatesPerSnapshot < 0, c.TopicPartitions < 1:
		return fmt.Errorf("share state: UpdatesPerSnapshot %d or TopicPartitions %d is too small", c.UpdatesPerSnapshot, c.TopicPartitions)
	case c.PruneInterval < time.Millisecond, c.ColdSnapshotInterval < time.Millisecond:
		return fmt.Errorf("share state: PruneInterval %v or ColdSnapshotInterval %v is below 1ms", c.PruneInterval, c.ColdSnapshotInterval)
	}
	return nil
}
