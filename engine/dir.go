package engine

import (
	"cmp"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kserver/diskpolicy"
	"kserver/engine/internal/commit"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/vfs"
	"kserver/internal/machine"
)

// The files of a log directory that other packages read or write.
const (
	LockFile           = ondisk.LockFile
	CleanShutdownFile  = ondisk.CleanShutdownFile
	MetaPropertiesFile = ondisk.MetaPropertiesFile
)

// logDir is one log directory as the manager sees it: its lock, its identity, and which logs it has. It implements partlog.Owner.
type logDir struct {
	*partlog.Dir
	m                 *LogManager
	lock, journalLock io.Closer
	meta              ondisk.MetaProperties
	// markedClean means that the last shutdown was clean. The logs need recovery if unclean is set, which a damaged
	// checkpoint also does.
	markedClean, unclean, damagedCheckpoint bool
	// previousEpoch is the broker epoch of the last run that reported its losses, or -1 if its shutdown was unclean.
	previousEpoch int64
	fresh         bool      // meta.properties did not exist at startup
	started       bool      // it was online at the end of startup
	crowding      sync.Once // its warning
	retired       ondisk.RetiredNames
	losses        lossEvidence
	leaderNotes   map[leaderNoteKey]*LeaderNote // found at startup
	soleLeaders   []LeaderNote                  // those that are Sole, in order
	// futures are the directories of unfinished moves found at startup, and arrived the logs whose move
	// startup has finished.
	futures    []foundFuture
	arrived    []TopicPartition
	duplicates []duplicateLog // found at startup; see ResolveDuplicates
	cordoned   atomic.Bool

	deleted      atomic.Int64 // see DirSpace
	checkpointAt atomic.Int64 // the appended bytes when they last triggered a checkpoint
	checkpointMs atomic.Int64 // the time of that
	// queueCheckpoint coalesces, because a fast disk can take CheckpointBytes in less time than a checkpoint takes.
	queueCheckpoint  func()
	queueLeaderNotes func()
	retryLeaderNotes func()

	// allRecovered is set once no log is waiting for recovery; see stillUnrecovered.
	allRecovered atomic.Bool

	damageMu     sync.Mutex // held while damageFile is written; taken before damageRegister.mu
	storedDamage []byte     // its contents

	arriving map[TopicPartition]bool // logs with entries that are not in the directory yet; guarded by m.mu
}

// newLogDir returns a logDir that is not opened yet.
func newLogDir(m *LogManager, path string) *logDir {
	d := &logDir{m: m, previousEpoch: -1, arriving: make(map[TopicPartition]bool)}
	d.Dir = partlog.NewDir(&m.env, path, d)
	d.OnNearlyFull = m.pins.Yield
	d.queueCheckpoint = d.Upkeep.Coalesce(0, func() { m.env.LogBackgroundError(d.Checkpoint(false, d.present)) })
	d.queueLeaderNotes = d.Upkeep.Coalesce(0, func() { m.env.LogBackgroundError(d.writeLeaderNotes()) })
	d.retryLeaderNotes = d.Upkeep.Coalesce(leaderNotesRetry, d.queueLeaderNotes)
	d.losses.previous, d.losses.current, d.losses.passed = noList, noList, noList
	cfg := &m.cfg
	d.Device = d.newSampler()
	d.Committer = commit.New(d.Dir.Dir, commit.Config{
		Device: d.Device, EventLoops: cfg.FS == vfs.OS || cfg.Stepped, SyncThreads: cfg.SyncThreads, Threads: cfg.commitThreadsFor,
		AlwaysOverlap: cfg.SlowDevice != nil, MixRounds: cfg.mixRounds, OnFailed: d.failLogs,
		JournalBytes: cfg.JournalBytes, JournalFiles: cfg.journalFiles, JournalAfter: cfg.journalAfter,
		Crowded:    d.journalCrowded,
		JournalDir: d.journalDir(), JournalLocation: d.journalLocation, NewID: cfg.newUUID,
	})
	return d
}

// newSampler returns the sampler of the directory's device, which other directories and the reads of old records may share.
func (d *logDir) newSampler() *diskpolicy.Sampler {
	cfg, s := &d.m.cfg, diskpolicy.NewSampler(d.Clock.Now)
	if cfg.FS != vfs.OS {
		return s
	}
	existing := d.Path // a new directory will be on its parent's device
	for _, err := os.Stat(existing); err != nil && existing != filepath.Dir(existing); _, err = os.Stat(existing) {
		existing = filepath.Dir(existing)
	}
	if cfg.Warm != nil {
		shared, _ := cfg.Warm.Sampler(existing) // if that fails, so does the directory
		s = cmp.Or(shared, s)
	}
	if d.journalDir() == "" {
		s.CountWith(machine.DiskOf(existing).Traffic)
	}
	return s
}

// reportHiddenLimits logs why the commit budget cannot find the bandwidth of the directory's volume, if that is so. The budget
// matters only if the journal shares that volume.
func (d *logDir) reportHiddenLimits() {
	cfg := &d.m.cfg
	journalHere := cfg.JournalBytes >= MinJournalBytes && d.journalDir() == ""
	if cfg.FS != vfs.OS || !journalHere || !slices.Contains(cfg.Dirs, d.Path) {
		return
	}
	const message = "cannot detect the bandwidth of the volume: small batches are always written twice"
	device := machine.DiskOf(d.Path)
	if _, err := device.Traffic(); err != nil {
		d.Logger.Info(message, "dir", d.Path, "reason", "the file system has no block device with I/O counters")
	} else if file := device.WriteLimit(); file != "" {
		d.Logger.Info(message, "dir", d.Path, "reason", "the device's counters do not show the I/O limit of a cgroup", "limit", file)
	}
}

// start starts the background work of an opened directory.
func (d *logDir) start() {
	if err := d.Offline(); err != nil {
		d.failLogs(err) // those that were found before it failed
		return
	}
	d.started = true
	d.watchForStalls()
	d.reportHiddenLimits()
	d.Committer.Start()
	d.Recoverer.Start(d.m.cfg.RecoveryThreads)
	d.Start(d.lastResort())
	d.Upkeep.Every(d.m.cfg.CheckpointInterval, func() { d.m.env.LogBackgroundError(d.flushAndCheckpoint()) })
	d.Upkeep.Every(damageCheckInterval, d.RecountTruncated)
	d.Upkeep.Every(d.m.cfg.ProducerIDExpirationCheckInterval, d.expireProducers)
	d.Upkeep.Start()
	d.Deletions.After(d.m.cfg.FirstRetentionDelay, d.retainPeriodically)
	d.Deletions.Start()
}

// stop ends all background work but the commits and the probes.
func (d *logDir) stop() {
	d.Recoverer.Stop()
	d.Upkeep.Stop()
	d.Deletions.Stop()
	d.Stop()
}

// failLogs passes the directory's failure on.
func (d *logDir) failLogs(err error) {
	for _, l := range partlog.SortLogs(d.Logs()) {
		partlog.ControlOf(l).Fail(err)
	}
	if onOffline := d.m.cfg.OnOffline; onOffline != nil && d.started {
		onOffline(d.Path, err)
	}
}

// Logs lists the directory's logs.
func (d *logDir) Logs() []*Log {
	d.m.mu.RLock()
	defer d.m.mu.RUnlock()
	var logs []*Log
	for _, l := range d.m.logs {
		if partlog.ViewOf(l).Home() == d.Dir {
			logs = append(logs, l)
		}
	}
	return logs
}

// Current implements partlog.Owner.
func (d *logDir) Current(tp TopicPartition) *Log {
	l, _ := d.m.Log(tp)
	return l
}

// dirOf returns the directory of a log.
func dirOf(l *Log) *logDir { return partlog.ViewOf(l).Home().Owner.(*logDir) }

// checkpointPause spaces the checkpoints of a fast disk, because each syncs files of all busy logs. Such a disk also recovers faster.
const checkpointPause = 2 * time.Second

// Appended counts written bytes and triggers a checkpoint when one is due.
func (d *logDir) Appended(n int, nowMs int64) {
	written := d.Wrote(n)
	due := (written - d.checkpointAt.Load()) / d.m.cfg.CheckpointBytes
	if due > 0 && (due >= int64(d.m.cfg.scale) || nowMs-d.checkpointMs.Load() >= checkpointPause.Milliseconds()) {
		d.checkpointMs.Store(nowMs)
		d.checkpointAt.Store(written)
		d.queueCheckpoint()
	}
}

// unrecovered counts the logs of the directory that have to be recovered before they can be used.
func (d *logDir) unrecovered() (n int) {
	for _, l := range d.Logs() {
		if partlog.ViewOf(l).NeedsRecovery() {
			n++
		}
	}
	return n
}

// stillUnrecovered is a cheaper form of unrecovered, for frequent callers: once the count reaches 0,
// it stops scanning the logs. It may miss a stray log that is restored at that moment.
func (d *logDir) stillUnrecovered() int {
	if d.allRecovered.Load() {
		return 0
	}
	n := d.unrecovered()
	d.allRecovered.Store(n == 0)
	return n
}
