package cluster

import (
	"context"
	"log/slog"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group"
	"kserver/cluster/disks"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/pagecache"
	"kserver/protocol"
)

// Config holds the parameters of a Broker.
type Config struct {
	// Broker is the effective configuration. Required.
	Broker *configs.Broker
	// Until cancels New: when it ends, New fails with its cause. Nil means no cancellation.
	Until context.Context
	// Logger receives the log output. Nil discards it.
	Logger *slog.Logger
	// LogLevel is the level that Logger obeys. Administrators may change it. Nil means that it is fixed.
	LogLevel *slog.LevelVar
	// FS is the file system of the log directories; default the operating
	// system's.
	FS vfs.FS
	// OpenFiles is how many file descriptors the broker may use; default the limit of the process.
	OpenFiles int
	// DisableWarm sends record ranges without first checking that they are in the page cache.
	DisableWarm bool
	// KeepProcs is netio.Config.KeepProcs.
	KeepProcs bool
	// LoginTimeout is front.Config.LoginTimeout.
	LoginTimeout time.Duration
}

// engineConfig returns the configuration of the log manager.
func (c *Config) engineConfig(warm *pagecache.Warmer) engine.Config {
	b, s := c.Broker, &c.Broker.Storage
	return engine.Config{
		Dirs: s.Dirs, MetadataDir: s.MetadataDir, FS: c.FS, Logger: c.Logger, NodeID: b.NodeID, ClusterID: b.ClusterID,
		RecoveryThreads: s.RecoveryThreads, CheckpointInterval: s.RecoveryPointInterval,
		RetentionCheckInterval: s.RetentionCheckInterval, FirstRetentionDelay: s.FirstRetentionDelay,
		ProducerIDExpiration:              s.ProducerIDExpiration,
		ProducerIDExpirationCheckInterval: s.ProducerIDCheckInterval, MaxProducers: s.MaxProducers, MaxOpenFiles: s.MaxOpenFiles,
		JournalBytes: s.JournalBytes, JournalDir: s.JournalDir,
		DiskReserveBytes: s.ReserveBytes, InternalTopic: protocol.IsInternalTopic, Cleaner: s.Cleaner,
		Warm: warm,
	}
}

// space returns the free and total bytes of the file system that holds dir.
func (c *Config) space(dir string) (free, total int64, err error) {
	return c.fs().FreeBytes(dir)
}

// fs is the file system of the log directories.
func (c *Config) fs() vfs.FS {
	if c.FS == nil {
		return vfs.OS
	}
	return c.FS
}

func (c *Config) metadataDir() disks.MetadataDir {
	return disks.MetadataDir{Broker: c.Broker, FS: c.fs()}
}

// groupConfig returns the configuration of the group coordinator.
func (c *Config) groupConfig(storage coordinator.Storage, topics group.Topics, timer coordinator.Timer) group.Config {
	g, o := &c.Broker.Groups, &c.Broker.Offsets
	return group.Config{
		MinSessionTimeout: g.MinSessionTimeout, MaxSessionTimeout: g.MaxSessionTimeout,
		InitialRebalanceDelay: g.InitialRebalanceDelay, MaxSize: g.MaxSize, Loaders: g.Loaders,
		OffsetMetadataMaxBytes:        o.MaxMetadataBytes,
		OffsetsRetentionCheckInterval: o.RetentionCheckInterval, OffsetsTopicPartitions: o.Partitions,
		OffsetsCommitTimeout: o.CommitTimeout, Codec: o.Codec, MaxBytes: o.MaxBytes, MaxGrowthBytes: o.MaxGrowthBytes,
		Consumer: group.ConsumerConfig{
			MaxSize: g.ConsumerMaxSize, Assignors: g.ConsumerAssignors, PatternRefreshInterval: g.ConsumerPatternInterval,
			Migration: group.Migration(g.ConsumerMigration),
		},
		Streams: group.StreamsConfig{MaxSize: g.StreamsMaxSize},
		Storage: storage, Topics: topics, Timer: timer, Logger: c.Logger,
	}
}
