package engine

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"time"

	"kserver/engine/internal/background"
	"kserver/engine/internal/commit"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	"kserver/internal/machine"
	"kserver/internal/serial"
	"kserver/pagecache"
)

// Clock is the engine's only source of time.
type Clock = clock.Clock

// Config configures a LogManager. The zero value of a field selects its default.
type Config struct {
	// Dirs are the log directories (log.dirs), each with its own lock, committer and checkpoints. Required.
	Dirs []string
	// MetadataDir is where CreateMetadataLog puts the metadata log (metadata.log.dir); default the first of
	// Dirs. If it is not in Dirs, it is opened like a log directory but holds no other log.
	MetadataDir string
	// FS is the file system; default vfs.OS.
	FS vfs.FS
	// Clock is the source of time; default the system's.
	Clock Clock
	// Majority keeps a wrong Clock from making records expire early; by default Clock is trusted.
	Majority *clock.Majority
	// Logger receives lifecycle events and reports of corruption; by default they are discarded.
	Logger *slog.Logger

	// OnOffline, if not nil, is called once for each directory that fails after the manager was
	// opened, after all its logs have been marked as failed. It runs on an engine goroutine and must
	// not block.
	OnOffline func(dir string, err error)
	// OnDamage, if not nil, is called when the result of LogManager.Damaged has changed by itself. It runs
	// on an engine goroutine and must not block.
	OnDamage func()

	// StallTimeout is how long a disk may take to write and sync one block before its directory counts as stalled
	// (log.dir.stall.timeout.ms); default never. A directory is probed while appends or commits are pending, and with
	// JoinsCluster also when it is idle.
	StallTimeout time.Duration
	// WritersPerDir is how many callers of AppendAsLeader a hung disk can hold up, if there are other directories.
	// Default 1.
	WritersPerDir int
	// OnStalled is called several times in each StallTimeout while a directory is stalled,
	// on any goroutine. It must not block.
	OnStalled func()
	// Needed returns true if no other node can replace this node. If so, a directory that has stalled
	// repeatedly recovers as quickly as after its first stall. It is called like OnStalled; nil means
	// false.
	Needed func() bool

	// ScrubInterval is the pause between two scrub passes over a directory (log.scrub.interval.ms);
	// default 7 days, negative disables scrubbing. ScrubBytesPerSecond limits the scrubber's read rate
	// (log.scrub.io.max.bytes.per.second); default 8 MiB.
	ScrubInterval       time.Duration
	ScrubBytesPerSecond float64

	// NodeID (node.id) and ClusterID (cluster.id) are stored in meta.properties; an existing file must
	// match. An empty ClusterID is read from disk. If the disk has none, a new id is generated, unless
	// JoinsCluster is set: then it stays empty until SetClusterID supplies the cluster's id.
	NodeID       int32
	ClusterID    string
	JoinsCluster bool

	// RecoveryThreads is how many logs of one directory are recovered at a time after an unclean stop
	// (num.recovery.threads.per.data.dir); default 2, range 1..64.
	RecoveryThreads int
	// CheckpointInterval is how often recovery points are written
	// (log.flush.offset.checkpoint.interval.ms); default 60 s. Appending CheckpointBytes triggers an
	// earlier checkpoint.
	CheckpointInterval time.Duration
	// CheckpointBytes limits the bytes per directory that recovery reads after an unclean shutdown;
	// default 256 MiB. On a large machine, a directory may exceed it by what it takes in checkpointPause.
	CheckpointBytes int64
	// RetentionCheckInterval is how often retention runs (log.retention.check.interval.ms); default 5
	// min.
	RetentionCheckInterval time.Duration
	// FirstRetentionDelay is when it runs first (log.initial.task.delay.ms); default RetentionCheckInterval.
	FirstRetentionDelay time.Duration
	// ProducerIDExpiration is how long an idle producer's sequence state is kept
	// (producer.id.expiration.ms); default 24 h.
	ProducerIDExpiration time.Duration
	// ProducerIDExpirationCheckInterval (producer.id.expiration.check.interval.ms); default 10 min.
	ProducerIDExpirationCheckInterval time.Duration
	// MaxProducers limits the producer state of all logs together (producer.state.max.entries; see
	// producer.Budget); default one entry for each 4 KiB of the machine's memory.
	MaxProducers int
	// JournalBytes limits the size of each directory's commit journal (log.journal.max.bytes); default
	// 256 MiB. A negative value, or one below MinJournalBytes, disables the journal.
	JournalBytes int64
	// JournalDir, if set, is an existing directory on another device that holds the frames of the journals of Dirs
	// (log.journal.dir).
	JournalDir string
	// MaxOpenFiles limits the file descriptors kept open for segments; default 4096. A segment that is in
	// use stays open, and one with unsynced bytes is synced first.
	MaxOpenFiles int
	// MaxJournaledFiles limits the segments that the commit journals of all directories together keep
	// open until they are flushed; at least seven eighths of MaxOpenFiles, which limit each journal.
	MaxJournaledFiles int
	// DiskReserveBytes is the free space that records must leave: with less, their appends fail with
	// ErrDiskFull (see disk.Class). The default is the larger of 256 MiB and 2 % of the file system, but at
	// most 10 %; negative disables the reserve.
	DiskReserveBytes int64
	// InternalTopic, if not nil, reports whether coordinators write a topic. Its replicas may use the reserve.
	InternalTopic func(topic string) bool

	// Cleaner configures log compaction; LogManager.SetCleanerConfig changes it at run time.
	Cleaner CleanerConfig

	// Warm loads uncached ranges into the page cache; nil means ranges are never probed and always ready.
	Warm *pagecache.Warmer
	// NoTail keeps no copies of the newest appends, for tests that count reads.
	NoTail bool
	// Stepped disables background goroutines: the caller runs their work with LogManager.Step. It is
	// for deterministic tests and simulations.
	Stepped bool
	// Background, if set, implies Stepped and is the executor that runs Step whenever work is pending.
	// This lets a simulation decide when syncs complete.
	Background serial.Executor
	// Go, if not nil, starts the goroutines for which Close cannot wait: they close the files of ranges, which may be released later.
	Go func(func())
	// SlowDevice, if set with Stepped, makes commit rounds overlap. It gets each write of the journal, and decides when that
	// completes, unless the engine has to wait for it earlier.
	SlowDevice func(complete func())
	// Yield, if set, is called between the steps of a long operation, where a simulation may run other events.
	Yield func(step string)
	// Random is the source of directory ids; default crypto/rand.Reader. Reads must not fail.
	Random io.Reader
	// journalAfter is how many syncs a journal must have been able to save before one is created; default 64.
	journalAfter int
	// journalFiles, if positive, limits a journal to fewer files than JournalBytes allows.
	journalFiles int
	// mixRounds is commit.Config.MixRounds.
	mixRounds func(commits int) int
	// SyncThreads is how many files a commit round syncs at a time outside an event loop; default one for each
	// core and at least 16, range 1..64.
	SyncThreads int
	// CommitThreads is the most goroutines that share the work of one commit round; default one for every
	// two cores, range 1..64. With Stepped, the default is 1.
	CommitThreads int
	// appendsPerThread is how many appends a commit round needs for each of those goroutines; default 32.
	// Their work then takes several times as long as starting a goroutine on an idle core.
	appendsPerThread int
	// scale is machine.Scale by default, and 1 with Stepped.
	scale int
}

// MinJournalBytes is the size of the smallest commit journal.
const MinJournalBytes = commit.MinJournalBytes

// maxThreads is the limit of SyncThreads and CommitThreads.
const maxThreads = 64

// commitThreadsFor returns how many goroutines share a commit round with the given number of appends.
func (c *Config) commitThreadsFor(appends int) int {
	return max(1, min(c.CommitThreads, appends/c.appendsPerThread))
}

// EnsureDefaults fills in every unset field.
func (c *Config) EnsureDefaults() {
	setDefault(&c.RecoveryThreads, 2)
	setDefault(&c.CheckpointInterval, time.Minute)
	setDefault(&c.CheckpointBytes, 256<<20)
	setDefault(&c.RetentionCheckInterval, 5*time.Minute)
	setDefault(&c.FirstRetentionDelay, c.RetentionCheckInterval)
	setDefault(&c.ProducerIDExpiration, 24*time.Hour)
	setDefault(&c.ProducerIDExpirationCheckInterval, 10*time.Minute)
	setDefault(&c.JournalBytes, 256<<20)
	setDefault(&c.journalAfter, 64)
	if c.MaxProducers == 0 {
		memory, _ := machine.Memory()
		c.MaxProducers = int(min(memory>>12, math.MaxInt32))
	}
	setDefault(&c.MaxOpenFiles, 4096)
	setDefault(&c.SyncThreads, min(max(16, machine.Cores()), maxThreads))
	setDefault(&c.appendsPerThread, 32)
	setDefault(&c.ScrubInterval, 7*24*time.Hour)
	setDefault(&c.ScrubBytesPerSecond, 8<<20)
	c.Cleaner.EnsureDefaults()
	c.Stepped = c.Stepped || c.Background != nil
	setDefault(&c.CommitThreads, c.newRunner().Threads(min(max(1, machine.Cores()/2), maxThreads)))
	setDefault(&c.scale, c.newRunner().Threads(machine.Scale()))
	if c.Yield == nil {
		c.Yield = func(string) {}
	}
	if c.Random == nil {
		c.Random = rand.Reader
	}
	if c.FS == nil {
		c.FS = vfs.OS
	}
	if c.Clock == nil {
		c.Clock = clock.System
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
}

func (c *Config) newRunner() background.Runner {
	if c.Stepped {
		return &background.Stepped{Executor: c.Background, InFlight: c.SlowDevice}
	}
	return background.Goroutines{}
}

// Reserve is the free space in bytes that records must leave on a file system of total bytes.
func (c *Config) Reserve(total int64) int64 {
	if c.DiskReserveBytes != 0 {
		return c.DiskReserveBytes
	}
	return min(max(256<<20, total/50), total/10)
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// Validate reports every field that is out of range. Call EnsureDefaults first.
func (c *Config) Validate() error {
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	check(len(c.Dirs) > 0, "engine: log.dirs is empty")
	check(c.NodeID >= 0, "engine: node.id %d is negative", c.NodeID)
	check(c.RecoveryThreads >= 1 && c.RecoveryThreads <= 64,
		"engine: num.recovery.threads.per.data.dir %d is not in 1..64", c.RecoveryThreads)
	check(c.CheckpointInterval > 0, "engine: log.flush.offset.checkpoint.interval.ms must be positive")
	check(c.CheckpointBytes > 0, "engine: checkpoint bytes must be positive")
	check(c.RetentionCheckInterval > 0, "engine: log.retention.check.interval.ms must be positive")
	check(c.ProducerIDExpiration > 0, "engine: producer.id.expiration.ms must be positive")
	check(c.ProducerIDExpirationCheckInterval > 0, "engine: producer.id.expiration.check.interval.ms must be positive")
	check(c.MaxProducers > 0, "engine: producer.state.max.entries must be positive")
	check(c.MaxOpenFiles >= 16, "engine: the limit of open files must be at least 16, not %d", c.MaxOpenFiles)
	check(c.SyncThreads >= 1 && c.SyncThreads <= maxThreads, "engine: number of sync threads %d is not in 1..64", c.SyncThreads)
	check(c.CommitThreads >= 1 && c.CommitThreads <= maxThreads, "engine: number of commit threads %d is not in 1..64", c.CommitThreads)
	return errors.Join(append(errs, c.Cleaner.Validate())...)
}

// newUUID returns a random (version 4) UUID. It avoids the ids that Kafka reserves and ids whose text
// begins with a dash.
func (c *Config) newUUID() [16]byte {
	for {
		var id [16]byte
		_, _ = io.ReadFull(c.Random, id[:]) // never fails
		id[6] = id[6]&0x0f | 0x40
		id[8] = id[8]&0x3f | 0x80
		if ondisk.UUIDText(id)[0] != '-' {
			return id
		}
	}
}

// tailBytes is the memory for copies of the newest small appends: about half a second of the most that the machine takes. In a
// simulation it is so small that some reads find their copy, and others do not.
func (c *Config) tailBytes() int64 {
	switch {
	case c.NoTail:
		return 0
	case c.Stepped:
		return 32 << 10
	}
	return int64(c.scale) * 4 << 20
}
