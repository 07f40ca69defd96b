package engine

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kserver/engine/internal/background"
	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/producer"
	"kserver/engine/vfs"
)

// LogManager owns the logs of all log directories. All methods are safe for concurrent use.
type LogManager struct {
	cfg       Config
	logger    *slog.Logger
	dirs      []*logDir // a separate Config.MetadataDir, then Config.Dirs
	absentDir *logDir   // placeholder for logs that Reopen does not find, or nil; see AssumeAbsentDir
	env       disk.Env
	fs        *disk.FS // wraps Config.FS; use no other
	pool      *segment.Pool
	janitor   *background.Janitor // for short tasks that concern all directories
	cleaner   *logCleaner
	scrub     *scrubber
	mover     *mover
	placement placement

	// homes keeps logs in their directories. Operations that use a log's directory outside of appendMu hold
	// it for reading. Only a move holds it for writing, by TryLock, so readers may nest.
	homes  sync.RWMutex
	damage damageRegister

	createMu sync.Mutex // one Create or Delete at a time
	mu       sync.RWMutex
	logs     map[TopicPartition]*Log
	closed   bool // guarded by createMu

	pinnedFiles    atomic.Int64 // that Log.PinCommitted may keep open
	metadataLog    atomic.Pointer[TopicPartition]
	producers      *producer.Budget
	evicting       atomic.Bool  // evictProducers is scheduled
	producerExpiry atomic.Int64 // a time.Duration
	lastConfig     atomic.Pointer[LogConfig]
	clusterID      atomic.Pointer[string]
	brokerEpoch    atomic.Int64 // epoch of this broker's registration; -1 until it registers
}

// OpenLogManager locks the directories, reads their checkpoints and lists their logs. Logs are loaded
// on first use. After an unclean shutdown, loading a log recovers it, and unused logs are recovered in
// the background (see recoverer). An unusable directory is left offline if another directory works.
//
// Errors: ErrLocked, a mismatch of node or cluster id, ErrStorage.
func OpenLogManager(cfg Config) (*LogManager, error) {
	cfg.EnsureDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	m := &LogManager{cfg: cfg, logger: cfg.Logger, logs: make(map[TopicPartition]*Log)}
	m.env = disk.Env{Clock: cfg.Clock, Logger: cfg.Logger, Runner: cfg.newRunner(), Reserve: m.cfg.Reserve}
	m.fs = disk.NewFS(cfg.FS, &m.env, cmp.Or(cfg.MetadataDir, cfg.Dirs[0]), func() {
		m.pool.Shrink()
		m.freeDescriptors()
	})
	m.env.FS = m.fs
	m.pool = segment.NewPool(m.fs, cfg.MaxOpenFiles, m.env.Runner.NewGroup().Go)
	m.brokerEpoch.Store(-1)
	m.janitor = background.NewJanitor(m.env.Runner, cfg.Clock)
	m.cleaner = newLogCleaner(m)
	m.scrub = newScrubber(m)
	m.mover = newMover(m)
	m.damage = damageRegister{records: map[TopicPartition]*damageRecord{}, verifying: map[*Log]bool{}, stored: map[*logDir][]byte{}}
	m.producers = producer.NewBudget(cfg.MaxProducers, m.scheduleEviction)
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
		m.scrub.start()
		m.cleaner.start()
	} else if cfg.Background != nil && !cfg.Cleaner.Disabled {
		m.janitor.Every(cfg.Cleaner.Backoff, func() { _ = m.RunCompaction() }) // the cleaner logs its errors
	}
	m.janitor.Every(damageCheckInterval, m.reviewDamage)
	return m, nil
}

// Step runs all background work that is due, for a manager with Config.Stepped. The manager must not
// be used concurrently with it.
func (m *LogManager) Step() { m.env.Runner.(*background.Stepped).Step() }

func (m *LogManager) openDirs() error {
	var errs []error
	paths := m.cfg.Dirs
	if dir := m.cfg.MetadataDir; dir != "" && !slices.Contains(paths, dir) {
		paths = append([]string{dir}, paths...)
	}
	for _, path := range paths {
		d := newLogDir(m, path)
		m.dirs = append(m.dirs, d)
		err := d.open()
		if errors.Is(err, ErrLocked) || errors.Is(err, errWrongOwner) || vfs.IsShortage(err) {
			return err
		}
		if err != nil {
			errs = append(errs, d.Fail(err))
		}
	}
	if !m.usable() {
		return errors.Join(errs...)
	}
	if err := m.ensureMetaProperties(); err != nil {
		return err
	}
	if err := m.lockJournals(); err != nil {
		return err
	}
	m.finishMoves()
	for _, d := range m.dirs {
		if d.Offline() != nil {
			continue
		}
		if err := d.openLogs(); err != nil {
			if d.Offline() == nil {
				return err
			}
			errs = append(errs, err)
		}
	}
	for _, d := range m.dirs {
		if d.Offline() == nil {
			d.readDamage()
			d.findMissing()
		}
	}
	if !m.usable() {
		return errors.Join(errs...)
	}
	return nil
}

// usable reports whether at least one directory for partitions is online. If Config.MetadataDir is
// set, that directory must be online too.
func (m *LogManager) usable() bool {
	online := slices.ContainsFunc(m.partitionDirs(), func(d *logDir) bool { return d.Offline() == nil })
	return online && (m.cfg.MetadataDir == "" || m.metadataDir().Offline() == nil)
}

// partitionDirs are the directories of Config.Dirs.
func (m *LogManager) partitionDirs() []*logDir { return m.dirs[len(m.dirs)-len(m.cfg.Dirs):] }

// metadataDir is the directory in which CreateMetadataLog makes its log.
func (m *LogManager) metadataDir() *logDir {
	return m.dirs[max(0, slices.IndexFunc(m.dirs, func(d *logDir) bool { return d.Path == m.cfg.MetadataDir }))]
}

// errWrongOwner: a log directory belongs to another node or cluster.
var errWrongOwner = errors.New("log directory belongs to another node or cluster")

// open locks the directory and reads meta.properties and the checkpoints.
func (d *logDir) open() error {
	fsys := d.FS
	if err := disk.MakeDirDurably(fsys, d.Path); err != nil {
		return err
	}
	lock, err := fsys.Lock(filepath.Join(d.Path, ondisk.LockFile))
	if errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf("%w: %s", ErrLocked, d.Path)
	}
	if err != nil {
		return err
	}
	d.lock = lock
	meta, found, err := ondisk.ReadMetaProperties(fsys, d.Path)
	if err != nil {
		return err
	}
	if found {
		if meta.NodeID != d.m.cfg.NodeID {
			return fmt.Errorf("%w: %s has node.id %d, not %d", errWrongOwner, d.Path, meta.NodeID, d.m.cfg.NodeID)
		}
		if d.m.cfg.ClusterID == "" {
			d.m.cfg.ClusterID = meta.ClusterID
		}
		if meta.ClusterID != d.m.cfg.ClusterID && meta.ClusterID != "" {
			return fmt.Errorf("%w: %s has cluster.id %s, not %s", errWrongOwner, d.Path, meta.ClusterID, d.m.cfg.ClusterID)
		}
	}
	d.meta, d.fresh = meta, !found
	epoch, clean := readCleanShutdown(fsys, d.Path)
	d.previousEpoch, d.markedClean, d.unclean = epoch, clean, !clean
	d.readEvidence()
	if err := d.readCheckpoints(); err != nil {
		return err
	}
	if d.Path == cmp.Or(d.m.cfg.MetadataDir, d.m.cfg.Dirs[0]) {
		d.TendBallast(d.makeRoom)
	}
	d.CheckSpace()
	return nil
}

// ensureMetaProperties writes meta.properties in the directories where it is missing or incomplete. A
// directory with partitions but without the file has lost it; the file is recreated only if the
// cluster id is known from the configuration or another directory.
func (m *LogManager) ensureMetaProperties() error {
	known := m.cfg.ClusterID != ""
	if !known && !m.cfg.JoinsCluster {
		m.cfg.ClusterID = ondisk.UUIDText(m.cfg.newUUID())
	}
	for _, d := range m.dirs {
		switch {
		case d.Offline() != nil || !d.fresh || !d.holdsPartitions():
		case !known:
			unknown := "If the id is lost, use a new one, such as " + ondisk.UUIDText(m.cfg.newUUID())
			if m.cfg.JoinsCluster {
				unknown = "Run kserver cluster against another node to see the id"
			}
			return fmt.Errorf("%s holds partitions but no %s, which identifies their cluster: restore the file, or start "+
				"with cluster.id set to the id of the cluster. %s", d.Path, ondisk.MetaPropertiesFile, unknown)
		default:
			m.logger.Warn("recreating the missing "+ondisk.MetaPropertiesFile+" of a log directory that holds partitions", "dir", d.Path)
		}
	}
	for _, d := range m.dirs {
		if d.Offline() != nil || !d.fresh && d.meta.DirectoryID != [16]byte{} && d.meta.ClusterID == m.cfg.ClusterID {
			continue
		}
		d.meta.NodeID, d.meta.ClusterID = m.cfg.NodeID, m.cfg.ClusterID
		if d.meta.DirectoryID == [16]byte{} {
			d.meta.DirectoryID = m.cfg.newUUID()
		}
		if err := d.writeMeta(); err != nil {
			return err
		}
	}
	m.clusterID.Store(&m.cfg.ClusterID)
	return nil
}

// SetClusterID writes the id of the cluster that this node has joined to meta.properties. It is an error if the
// log directories belong to another one. One goroutine at a time may call it.
func (m *LogManager) SetClusterID(id string) error {
	if known := m.ClusterID(); known != "" {
		if known != id {
			return fmt.Errorf("%w: the log directories have cluster.id %s, but the cluster has %s", errWrongOwner, known, id)
		}
		return nil
	}
	for _, d := range m.dirs {
		if d.Offline() != nil {
			continue
		}
		d.meta.ClusterID = id
		if err := d.writeMeta(); err != nil {
			return err
		}
	}
	m.clusterID.Store(&id)
	return nil
}

// writeMeta writes meta.properties. A failure takes the directory offline, and is returned only if the node
// cannot do without it.
func (d *logDir) writeMeta() error {
	err := d.FS.Outlast(func() error { return d.meta.Write(d.FS, d.Path) })
	if err == nil {
		return nil
	}
	if err = d.Fail(err); d == d.m.metadataDir() || !d.m.usable() {
		return err
	}
	return nil
}

// holdsPartitions reports whether the directory contains a partition directory. It returns false if
// the directory is unreadable; a later step reports that error.
func (d *logDir) holdsPartitions() bool {
	entries, err := d.FS.List(d.Path)
	return err == nil && slices.ContainsFunc(entries, func(e vfs.Entry) bool {
		_, ok := ondisk.ParsePartitionDir(e.Name)
		return e.Dir && ok
	})
}

// openLogs replays the commit journal and then lists the directory's partitions, without loading them.
func (d *logDir) openLogs() error {
	if err := d.FS.Outlast(d.replayJournal); err != nil {
		return d.Fail(err)
	}
	entries, err := d.FS.List(d.Path)
	if err != nil {
		return d.Fail(err)
	}
	d.truncatedFiles.Store(countTruncated(entries))
	var retired []string
	for _, e := range entries {
		path := filepath.Join(d.Path, e.Name)
		if e.Dir {
			d.retired.Note(e.Name)
		}
		if name, deleted := strings.CutSuffix(e.Name, ondisk.DeleteDirSuffix); e.Dir && deleted {
			if tp, ok := ondisk.ParsePartitionDir(name); ok { // renamed by an operator: our own names include an id
				d.losses.givenUp = append(d.losses.givenUp, tp)
			} else {
				retired = append(retired, path)
			}
			continue
		}
		tp, ok := ondisk.ParsePartitionDir(e.Name)
		if !e.Dir || !ok {
			continue
		}
		if first, found := d.m.logs[tp]; found {
			if err := d.noteDuplicate(first); err != nil {
				return err
			}
			continue
		}
		origin := originFound
		if slices.Contains(d.arrived, tp) {
			origin = originBroughtBack
		}
		d.admit(tp, nil, foundLogConfig(), origin)
	}
	d.removeRetired(0, retired...)
	if d.unclean {
		d.recoverer.logs = sortedLogs(d.logs())
	}
	if !d.markedClean {
		return d.SyncNames() // a killed process may have removed the marker, or renamed a log, without a sync
	}
	// Remove the clean shutdown marker, so that a crash from now on is detected.
	if err := d.FS.Remove(filepath.Join(d.Path, ondisk.CleanShutdownFile)); err != nil {
		return d.Fail(err)
	}
	return d.SyncNames()
}

// shareConfig returns a pointer to cfg, reusing the previous call's pointer if the settings are equal.
// A topic's partitions are configured consecutively, and there may be thousands.
func (m *LogManager) shareConfig(cfg LogConfig) *LogConfig {
	if last := m.lastConfig.Load(); last != nil && *last == cfg {
		return last
	}
	shared := new(cfg)
	m.lastConfig.Store(shared)
	return shared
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
			Path: d.Path, ID: d.meta.DirectoryID, New: d.fresh, Err: d.Offline(), FailedAt: d.FailureTime(), Commits: d.committer.Stats(),
			AppendedBytes: d.Written(), RecoveredLogs: int(d.recovered.Load()),
			UnrecoveredLogs: d.stillUnrecovered(), RecoveryTime: d.recoverer.recoveryTime(),
			Full: d.Full(), RefusedAppends: d.Refused(), Stalled: d.Stalled(),
			Cordoned: d.cordoned.Load(),
		}
		infos[i].CommitWaits, infos[i].CommitWaitTime, _ = d.Commits.Stats()
	}
	return infos
}

// SetProducerIDExpiration changes how long an idle producer's sequence state is
// kept, from the next check on.
func (m *LogManager) SetProducerIDExpiration(d time.Duration) { m.producerExpiry.Store(int64(d)) }

func (d *logDir) expireProducers() {
	m := d.m
	before := m.cfg.Clock.Now().Add(-time.Duration(m.producerExpiry.Load())).UnixMilli()
	for _, l := range d.logs() {
		if l.isLoaded() {
			l.expireProducers(before)
		}
	}
}

func (m *LogManager) logBackgroundError(err error) {
	if err != nil {
		m.logger.Error("log maintenance failed", "err", err)
	}
}

// Close syncs and closes all logs, so that the next startup needs no recovery, and unlocks the
// directories. Once it has begun, appends and deletions get ErrLogClosed. A directory that cannot be
// closed cleanly, or still has unrecovered logs, is recovered after the next startup. Call it once.
func (m *LogManager) Close() error {
	m.createMu.Lock()
	m.closed = true
	m.createMu.Unlock()
	for _, d := range m.dirs {
		d.stop()
	}
	m.scrub.stop()
	m.cleaner.stop()
	m.janitor.Stop()
	m.mover.close()
	var errs []error
	for _, d := range m.dirs {
		errs = append(errs, d.close())
	}
	m.closeFiles()
	m.unlock()
	return errors.Join(errs...)
}

// close flushes one directory and marks it as cleanly shut down.
func (d *logDir) close() error {
	if d.Offline() != nil {
		_ = d.committer.Close() // the failure was reported when it happened
		return nil
	}
	d.lossesReported() // in case the janitor has not done it yet
	_, err := d.storeDamage()
	d.m.logBackgroundError(err)
	for _, l := range d.logs() {
		l.appendMu.Lock()
		l.setAccess(accessClosed)
		l.appendMu.Unlock()
		if l.isLoaded() {
			l.requestCommit()
		}
	}
	if err := d.committer.Close(); err != nil {
		return err
	}
	if err := d.checkpoint(true); err != nil {
		return err
	}
	if n := d.unrecovered() + len(d.duplicates); n > 0 {
		// Unrecovered logs keep their recovery points. The other logs are checkpointed at their ends,
		// so the next startup has nothing to validate for them.
		d.Logger.Warn("stopped before all logs were recovered: the next startup continues the recovery", "dir", d.Path, "logs", n)
		return nil
	}
	return writeCleanShutdown(d.FS, d.Path, d.m.brokerEpoch.Load())
}

// closeFiles closes all logs. A file pinned by Ranges is closed when the last one is released.
func (m *LogManager) closeFiles() {
	for _, l := range sortedLogs(m.Logs()) {
		l.fail(fmt.Errorf("%w: %s", ErrLogClosed, l.tp))
		l.appendMu.Lock() // a load may be under way
		l.setAccess(accessClosed)
		for _, s := range l.segments {
			s.Abandon()
		}
		l.appendMu.Unlock()
	}
	m.pool.AwaitCloses()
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
