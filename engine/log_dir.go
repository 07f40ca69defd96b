package engine

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// The files of a log directory that other packages read or write.
const (
	LockFile           = ondisk.LockFile
	CleanShutdownFile  = ondisk.CleanShutdownFile
	MetaPropertiesFile = ondisk.MetaPropertiesFile
)

// logDir is one log directory: its lock, its committer, its checkpoints, and whether it still works.
//
// States: online -> offline (fail: a write or sync failed; final until restart).
type logDir struct {
	m                 *LogManager
	path              string
	lock, journalLock io.Closer
	meta              ondisk.MetaProperties
	committer         *committer
	journal           *commitJournal
	keeper            *journalKeeper
	// markedClean means that the last shutdown was clean. The logs need recovery if unclean is set, which a damaged
	// checkpoint also does.
	markedClean, unclean bool
	// previousEpoch is the broker epoch at the last shutdown, or -1 if the shutdown was unclean.
	previousEpoch int64
	fresh         bool // meta.properties did not exist at startup
	retired       ondisk.RetiredNames
	losses        lossEvidence
	// futures are the directories of unfinished moves found at startup, and arrived the logs whose move
	// startup has finished.
	futures    []foundFuture
	arrived    []TopicPartition
	duplicates []duplicateLog // found at startup; see ResolveDuplicates
	cordoned   atomic.Bool
	isolation  isolation
	// truncatedFiles counts the files with truncatedSuffix.
	truncatedFiles atomic.Int64

	failure atomic.Pointer[error]
	// failedAt is when a write or sync failed, in Unix ms; 0 if none has failed.
	failedAt atomic.Int64

	// written counts appended bytes; checkpointAt is its value at the last checkpoint.
	written, checkpointAt atomic.Int64
	checkpointQueued      atomic.Bool // appends have triggered a checkpoint that has not begun yet
	space                 diskSpace
	watch                 stallWatch

	recoverer *recoverer
	recovered atomic.Int64 // logs recovered since startup
	// allRecovered is set once no log is waiting for recovery; see stillUnrecovered.
	allRecovered atomic.Bool

	// checkpointMu is held while checkpoint files are read or written. Take it before a log's
	// appendMu.
	checkpointMu sync.Mutex
	checkpoints  *ondisk.Checkpoints
	arriving     map[TopicPartition]bool // logs with entries that are not in the directory yet; see noteArrival
}

// newLogDir returns a logDir that is not opened yet.
func newLogDir(m *LogManager, path string) *logDir {
	d := &logDir{m: m, path: path, previousEpoch: -1, arriving: make(map[TopicPartition]bool)}
	d.checkpoints = ondisk.NewCheckpoints(m.fs, path)
	d.space.warnings.Interval = refusalLogInterval
	d.losses.previous.BrokerEpoch, d.losses.current.BrokerEpoch = -1, -1
	d.recoverer, d.watch.d = &recoverer{d: d}, d
	d.committer = newCommitter(d, newRoundSyncer(m))
	d.journal, d.keeper = newCommitJournal(d), newJournalKeeper(d)
	return d
}

// offline returns the error that took the directory offline, or nil.
func (d *logDir) offline() error {
	if p := d.failure.Load(); p != nil {
		return *p
	}
	return nil
}

// failureTime is when a write or sync took the directory offline, the zero time if none did.
func (d *logDir) failureTime() time.Time {
	if ms := d.failedAt.Load(); ms != 0 {
		return time.UnixMilli(ms)
	}
	return time.Time{}
}

// fail takes the directory offline until restart and returns its first error, which all later calls
// also get. The logs are notified on the committer's goroutine. It may be called under any lock.
func (d *logDir) fail(err error) error {
	wrapped := storageError(d.path, err)
	if d.failure.CompareAndSwap(nil, &wrapped) {
		d.failedAt.Store(d.m.cfg.Clock.Now().UnixMilli())
		d.m.logger.Error("log directory is offline", "dir", d.path, "err", err)
		d.committer.wakeUp()
	}
	return d.offline()
}

// writeFailed classifies the error of a write. After a full disk or a shortage, the caller may try again. Any
// other error takes the directory offline.
func (d *logDir) writeFailed(err error) error {
	switch {
	case err == nil:
		return nil
	case vfs.IsDiskFull(err):
		return fmt.Errorf("%w: %w: %w", ErrStorage, ErrDiskFull, err)
	case vfs.IsShortage(err):
		return storageError(d.path, err)
	}
	return d.fail(err)
}

// changeFailed is writeFailed for an operation that may also fail because of one unusable file, which leaves
// the directory online.
func (d *logDir) changeFailed(err error) error {
	if isDiskFailure(err) || vfs.IsDiskFull(err) {
		return d.writeFailed(err)
	}
	return storageError(d.path, err)
}

// isDiskFailure reports whether err means a failing disk, as opposed to a problem of one log. A file that
// cannot be opened or read affects only its log, unless the file system has become read-only.
func isDiskFailure(err error) bool {
	switch {
	case err == nil, errors.Is(err, ErrCorrupt), errors.Is(err, ErrStorage), errors.Is(err, ErrLogClosed), vfs.IsExhausted(err):
		return false
	}
	return errors.Is(err, syscall.EROFS) || !vfs.ChangedNothing(err)
}

// logs lists the directory's logs.
func (d *logDir) logs() []*Log {
	d.m.mu.RLock()
	defer d.m.mu.RUnlock()
	var logs []*Log
	for _, l := range d.m.logs {
		if l.dir() == d {
			logs = append(logs, l)
		}
	}
	return logs
}

// sortedLogs sorts logs by name in place, so that work on all logs runs in a deterministic order.
func sortedLogs(logs []*Log) []*Log {
	slices.SortFunc(logs, func(a, b *Log) int { return a.tp.Compare(b.tp) })
	return logs
}

// appended counts written bytes and triggers a checkpoint or a free space check when one is due.
func (d *logDir) appended(n int) {
	written := d.written.Add(int64(n))
	if written-d.checkpointAt.Load() >= d.m.cfg.CheckpointBytes {
		d.checkpointAt.Store(written)
		d.queueCheckpoint()
	}
}

// queueCheckpoint schedules a checkpoint, unless one is waiting already. A fast disk can take
// CheckpointBytes in less time than a checkpoint takes, and a growing backlog would delay retention.
func (d *logDir) queueCheckpoint() {
	if d.checkpointQueued.Swap(true) {
		return
	}
	d.m.janitor.after(0, func() {
		d.checkpointQueued.Store(false)
		d.m.logBackgroundError(d.checkpoint(false))
	})
}
