package engine

import (
	"cmp"
	"errors"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kserver/engine/internal/background"
	"kserver/engine/internal/cleaner"
	"kserver/engine/internal/disk"
	"kserver/engine/internal/partlog"
	"kserver/engine/internal/scrub"
	"kserver/engine/internal/segment"
	"kserver/engine/internal/upload"
	"kserver/engine/producer"
)

// ErrLocked means that another process uses the log directory.
var ErrLocked = errors.New("log directory is locked by another process")

// LogManager owns the logs of all log directories. All methods are safe for concurrent use.
type LogManager struct {
	cfg       Config
	logger    *slog.Logger
	dirs      []*logDir // a separate Config.MetadataDir, then Config.Dirs
	absentDir *logDir   // placeholder for logs that Reopen does not find, or nil; see AssumeAbsentDir
	env       partlog.Env
	fs        *disk.FS            // wraps Config.FS; use no other
	janitor   *background.Janitor // for short tasks that concern all directories
	cleaner   *cleaner.Cleaner
	scrub     *scrub.Scrubber
	mover     *mover
	placement placement

	damage damageRegister

	createMu sync.Mutex // one Create or Delete at a time
	closed   atomic.Bool
	mu       sync.RWMutex
	logs     map[TopicPartition]*Log
	// deleting holds the deleted logs whose directories still have their names, as on a hung or full disk.
	deleting map[TopicPartition][]*Log

	pins           *upload.Budget
	evicting       atomic.Bool  // evictProducers is scheduled
	producerExpiry atomic.Int64 // a time.Duration
	clusterID      atomic.Pointer[string]
	brokerEpoch    atomic.Int64 // epoch of this broker's registration; -1 until it registers
}

// OpenLogManager locks the directories, reads their checkpoints and lists their logs. Logs are loaded
// on first use. After an unclean shutdown, loading a log recovers it, and unused logs are recovered in
// the background (see partlog.Recoverer). An unusable directory is left offline if another directory works.
//
// Errors: ErrLocked, a mismatch of node or cluster id, ErrStorage.
func OpenLogManager(cfg Config) (*LogManager, error) {
	cfg.EnsureDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	m := &LogManager{cfg: cfg, logger: cfg.Logger, logs: make(map[TopicPartition]*Log), deleting: make(map[TopicPartition][]*Log)}
	m.initEnv()
	m.brokerEpoch.Store(-1)
	m.pins = upload.NewBudget(&m.env, cfg.MaxOpenFiles)
	m.cleaner = cleaner.New(&m.env, cfg.Cleaner, cleanerHost{m})
	m.scrub = scrub.New(&m.env, scrub.Config{Interval: cfg.ScrubInterval, BytesPerSecond: cfg.ScrubBytesPerSecond, Found: m.damage.note})
	m.mover = newMover(m)
	m.damage = damageRegister{m: m, records: map[TopicPartition]*damageRecord{}, verifying: map[*Log]bool{}}
	m.SetProducerIDExpiration(cfg.ProducerIDExpiration)
	if err := m.openDirs(); err != nil {
		m.closeFiles()
		m.unlock()
		return nil, err
	}
	for _, d := range m.dirs {
		d.start()
	}
	m.verifyStored()
	m.janitor.Start()
	m.mover.janitor.Start()
	if !cfg.Stepped { // these two sleep in the middle of their work; see RunScrub and RunCompaction
		m.scrub.Start()
		m.cleaner.Start()
	} else if cfg.Background != nil && !cfg.Cleaner.Disabled {
		m.janitor.Every(cfg.Cleaner.Backoff, func() { _ = m.RunCompaction() }) // the cleaner logs its errors
	}
	m.janitor.Every(damageCheckInterval, m.reviewDamage)
	return m, nil
}

// initEnv creates what the logs share.
func (m *LogManager) initEnv() {
	cfg, env := &m.cfg, &m.env
	env.Env = disk.Env{Clock: cfg.Clock, Logger: cfg.Logger, Runner: cfg.newRunner(), Reserve: cfg.Reserve}
	m.fs = disk.NewFS(cfg.FS, &env.Env, cmp.Or(cfg.MetadataDir, cfg.Dirs[0]), func() {
		env.Pool.Shrink()
		env.FreeDescriptors()
	})
	env.FS = m.fs
	if cfg.Go == nil {
		cfg.Go = env.Runner.NewGroup().Go
	}
	env.Pool = segment.NewPool(m.fs, cfg.MaxOpenFiles, cfg.tailBytes(), cfg.Go)
	env.Pool.KeepMarks(cfg.Warm, env.NowMs)
	m.janitor = background.NewJanitor(env.Runner, cfg.Clock)
	env.Janitor, env.Damage = m.janitor, &m.damage
	env.Producers, env.MaxProducers = producer.NewBudget(cfg.MaxProducers, m.scheduleEviction), cfg.MaxProducers
	env.Majority, env.Warm, env.InternalTopic, env.Yield = cfg.Majority, cfg.Warm, cfg.InternalTopic, cfg.Yield
}

// Step runs all background work that is due, for a manager with Config.Stepped. The manager must not
// be used concurrently with it.
func (m *LogManager) Step() { m.env.Runner.(*background.Stepped).Step() }

// partitionDirs are the directories of Config.Dirs.
func (m *LogManager) partitionDirs() []*logDir { return m.dirs[len(m.dirs)-len(m.cfg.Dirs):] }

// metadataDir is the directory in which CreateMetadataLog makes its log.
func (m *LogManager) metadataDir() *logDir {
	return m.dirs[max(0, slices.IndexFunc(m.dirs, func(d *logDir) bool { return d.Path == m.cfg.MetadataDir }))]
}

// Log finds a partition's log.
func (m *LogManager) Log(tp TopicPartition) (*Log, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	l, ok := m.logs[tp]
	return l, ok
}

// Logs lists all logs, in no order, those of offline directories included.
func (m *LogManager) Logs() []*Log {
	m.mu.RLock()
	defer m.mu.RUnlock()
	logs := make([]*Log, 0, len(m.logs))
	for _, l := range m.logs {
		logs = append(logs, l)
	}
	return logs
}

// Truncate is like Writer.TruncateTo for many logs, with one commit round and one checkpoint write per
// directory. It returns an error for each log that failed.
func (m *LogManager) Truncate(truncations []Truncation) map[*Log]error {
	return m.env.Truncate(truncations)
}

// SetLogStartOffsets is like Log.SetLogStartOffset for many logs, with one checkpoint write per directory. It
// returns the result of each.
func (m *LogManager) SetLogStartOffsets(starts []LogStart) []error {
	return m.env.SetLogStartOffsets(starts)
}

// ClusterID is the cluster id of meta.properties: the configured one, the one found, or a new one; "" before
// SetClusterID on a node that has not joined its cluster yet.
func (m *LogManager) ClusterID() string { return *m.clusterID.Load() }

// DirInfo describes a log directory.
type DirInfo struct {
	Path string
	ID   [16]byte // directory.id of meta.properties
	New  bool     // it had no meta.properties before this start
	// Err is why the directory is offline, nil if it is not.
	Err error
	// FailedAt is when a write or sync failed and took the directory offline; zero while it is in use.
	FailedAt time.Time
	Commits  CommitStats
	// AppendedBytes counts the bytes written to logs since startup.
	AppendedBytes int64
	// RecoveredLogs counts the logs recovered since startup after an unclean shutdown. UnrecoveredLogs
	// counts those still to be recovered, on first use or in the background. RecoveryTime is the
	// duration of the background pass, once it is complete.
	RecoveredLogs, UnrecoveredLogs int
	RecoveryTime                   time.Duration
	// Full means that free space is below the reserve, so client appends are rejected. RefusedAppends
	// counts the appends rejected for that reason or because a write found no space.
	Full           bool
	RefusedAppends uint64
	// Stalled means that the disk is hanging or was hanging recently; see Config.StallTimeout.
	Stalled bool
	// CommitWaits counts the completed commit rounds that logs have requested. CommitWaitTime adds up the times from
	// request to completion, and includes the rounds that are still pending.
	CommitWaits    int64
	CommitWaitTime time.Duration
	// Cordoned means that the directory gets no new logs; see SetCordoned.
	Cordoned bool
}

// PartitionDirs is Dirs without a separate Config.MetadataDir.
func (m *LogManager) PartitionDirs() []DirInfo { return m.Dirs()[len(m.dirs)-len(m.cfg.Dirs):] }

// Dirs describes all directories: a separate Config.MetadataDir, then Config.Dirs in configured order.
func (m *LogManager) Dirs() []DirInfo {
	infos := make([]DirInfo, len(m.dirs))
	for i, d := range m.dirs {
		infos[i] = DirInfo{
			Path: d.Path, ID: d.meta.DirectoryID, New: d.fresh, Err: d.Offline(), FailedAt: d.FailureTime(), Commits: d.Committer.Stats(),
			AppendedBytes: d.Written(), RecoveredLogs: d.Recoverer.Recovered(),
			UnrecoveredLogs: d.stillUnrecovered(), RecoveryTime: d.Recoverer.Took(),
			Full: d.Full(), RefusedAppends: d.Refused(), Stalled: d.Stalled(),
			Cordoned: d.cordoned.Load(),
		}
		infos[i].CommitWaits, infos[i].CommitWaitTime, _ = d.Commits.Stats()
	}
	return infos
}

// Close syncs and closes all logs, so that the next startup needs no recovery, and unlocks the
// directories. Once it has begun, appends and deletions get ErrLogClosed. A directory that cannot be
// closed cleanly, or still has unrecovered logs, is recovered after the next startup. Call it once.
//
// If it abandons a directory (see AbandonHungDirs), the error names it, and all directories stay locked until the process exits.
func (m *LogManager) Close() (err error) {
	m.closed.Store(true)
	awaitCreate := func() {
		m.createMu.Lock()
		defer m.createMu.Unlock()
	}
	for _, stop := range []func(){awaitCreate, m.scrub.Stop, m.cleaner.Stop, m.janitor.Stop, m.mover.close} {
		_ = m.AwaitStop(func() error { stop(); return nil })
	}
	closedAll := true
	for _, d := range m.dirs {
		abandoned, failure := d.AwaitUnless(d.Abandoned, func() error {
			defer d.Unwatch()
			d.stop()
			return d.Change(d.close)
		})
		if abandoned {
			closedAll, failure = false, disk.StorageError(d.Path, errAbandoned)
		}
		err = errors.Join(err, failure)
	}
	if closedAll {
		m.closeFiles()
		m.unlock()
	}
	return err
}

var errAbandoned = errors.New("abandoned, because its disk hangs: the next startup recovers its logs")

// stopGrace is how long AwaitStop waits in any case. Threads that do not use the hung disk end in that time.
const stopGrace = time.Second

// AbandonHungDirs makes Close and AwaitStop give up on the directories that hang, now or later. A disk that is only slow
// is still awaited. Call it when a shutdown reaches its timeout.
func (m *LogManager) AbandonHungDirs() {
	for _, d := range m.dirs {
		d.AbandonIfHung()
	}
}

// AwaitStop calls stop, which waits for threads that serve all directories. It leaves them behind if a directory is abandoned.
func (m *LogManager) AwaitStop(stop func() error) error {
	began := m.cfg.Clock.Now()
	_, err := m.env.AwaitUnless(func() bool {
		return m.cfg.Clock.Now().Sub(began) >= stopGrace && slices.ContainsFunc(m.dirs, (*logDir).Abandoned)
	}, stop)
	return err
}

// close flushes one directory and marks it as cleanly shut down.
func (d *logDir) close() error {
	if d.Offline() != nil {
		_ = d.Committer.Close() // the failure was reported when it happened
		return nil
	}
	d.lossesReported() // in case upkeep has not done it yet
	_, err := d.storeDamage()
	d.m.env.LogBackgroundError(err)
	for _, l := range d.Logs() {
		partlog.ControlOf(l).BeginClose()
	}
	if err := d.Committer.Close(); err != nil {
		return err
	}
	if err := d.Checkpoint(true, d.present); err != nil {
		return err
	}
	if n := d.unrecovered() + len(d.duplicates) + d.countDeleting(); n > 0 {
		// Unrecovered logs keep their recovery points. The other logs are checkpointed at their ends,
		// so the next startup has nothing to validate for them.
		d.Logger.Warn("stopped before all logs were recovered: the next startup continues the recovery", "dir", d.Path, "logs", n)
		return nil
	}
	return writeCleanShutdown(d.FS, d.Path, d.shutdownEpoch())
}

// closeFiles closes all logs. A file pinned by Ranges is closed when the last one is released.
func (m *LogManager) closeFiles() {
	for _, l := range partlog.SortLogs(m.Logs()) {
		partlog.ControlOf(l).Close()
	}
	m.env.Pool.AwaitCloses()
	m.fs.CloseSpares()
}

// unlock releases the directory locks.
func (m *LogManager) unlock() {
	for _, d := range m.dirs {
		for _, lock := range []io.Closer{d.lock, d.journalLock} {
			if lock != nil {
				_ = lock.Close() // closing releases the lock even if it returns an error
			}
		}
		d.lock, d.journalLock = nil, nil
	}
}
