package partlog

import (
	"errors"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kserver/engine/internal/background"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/parallel"
)

// Recoverer recovers the logs of a directory after an unclean shutdown. A log is recovered on first
// use, on the caller's goroutine. Meanwhile background goroutines make one pass
// over the other logs. So startup does not wait for recovery, and a caller waits only for its own log.
//
// Background recovery does not keep logs loaded: it leaves each log on disk as a clean shutdown would,
// and frees its memory. It syncs log by log (syncAfterRecoveryPoint), because a file system sync would also wait for
// the writes of other programs. Most logs need no sync, because they have not changed since their last
// checkpoint (loader.openUnchanged).
//
// A log that the background pass has written (writeUnused) counts as unrecovered until its checkpoint
// entries are durable (checkpointRecovered), so using it checks it again.
type Recoverer struct {
	d *Dir
	// Logs are the logs that need recovery at startup, sorted by name. Start takes them.
	Logs []*Log

	// Durable maps a log's directory name to the position up to which the commit journal proves the
	// log durable: all earlier bytes were durable when the log's newest frame was written. It does not
	// change after the replay.
	Durable map[string]LogPosition

	stopping atomic.Bool
	finished atomic.Bool // the background pass is complete
	// unsynced is set if recovery wrote auxiliary files that a clean startup needs and that may not be
	// synced.
	unsynced  atomic.Bool
	pass      background.Group
	recovered atomic.Int64 // logs recovered since startup
	took      atomic.Int64 // duration of the background pass in ns, once complete

	logDirMu     sync.Mutex // leaf lock, held while the directory is synced
	logDirSynced bool       // the entries of the log directory itself are durable
}

// LogPosition is a byte position in the segment with the given base offset.
type LogPosition struct{ Base, Position int64 }

// knownDurable reports whether the journal proves that bytes at or after the position were durable.
func (r *Recoverer) knownDurable(l *Log, base, position int64) bool {
	d, ok := r.Durable[l.tp.String()]
	return ok && (base < d.Base || (base == d.Base && position < d.Position))
}

// errStopping ends a recovery that is under way when the manager is closed.
var errStopping = errors.New("the log manager is closing")

// recoveryBatch is how many logs are recovered in the background between two checkpoints.
const recoveryBatch = 1024

// Start begins to recover all logs in the background, that many at a time.
func (r *Recoverer) Start(threads int) {
	if len(r.Logs) == 0 {
		r.finished.Store(true)
		return
	}
	r.pass.Go(func() { r.run(threads) })
}

// Stop ends background recovery after the logs in progress, and waits for it.
func (r *Recoverer) Stop() {
	r.stopping.Store(true)
	r.pass.Wait()
}

// run recovers the logs that are not in use yet. It stops if the directory fails.
func (r *Recoverer) run(threads int) {
	d := r.d
	began := d.Clock.Now()
	logs := r.Logs
	r.Logs = nil
	for batch := range slices.Chunk(logs, recoveryBatch) {
		if err := r.batch(batch, threads); err != nil {
			return
		}
	}
	r.finished.Store(true)
	took := d.Clock.Now().Sub(began)
	r.took.Store(int64(took))
	d.Logger.Info("recovered logs after an unclean shutdown", "dir", d.Path, "logs", r.recovered.Load(), "ms", took.Milliseconds())
	// Logs in use wait for the next checkpoint, which may sync the whole file system.
	if len(logs) >= recoveryBatch {
		debug.FreeOSMemory() // each log left about 10 KiB of garbage, and the next GC may be far off
	}
}

// batch recovers logs and then writes their checkpoint entries. It skips a log that is corrupt, was
// deleted, or lacks disk space (that log is retried on first use). Such errors are already reported by
// the log or by the directory's failure.
func (r *Recoverer) batch(logs []*Log, threads int) error {
	var (
		mu      sync.Mutex
		written []recoveredLog
	)
	err := parallel.Try(r.d.Runner.Threads(threads), logs, func(l **Log) error {
		if r.stopping.Load() {
			return errStopping
		}
		if err := r.d.Offline(); err != nil {
			return err
		}
		c, ok := writeUnused(*l)
		if !ok {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		written = append(written, c)
		return nil
	})
	if len(written) > 0 {
		if cerr := r.d.checkpointRecovered(written); cerr != nil && r.d.Offline() == nil {
			r.d.env.LogBackgroundError(cerr) // disk full: the logs stay unrecovered
		}
	}
	return err
}

// recoveredLog is a log recovered in the background, with its checkpoint entries. The entries are
// valid until the log's files are read again.
type recoveredLog struct {
	log       *Log
	loadCount int32
	file      ondisk.LogOffsets
}

// checkpointRecovered checkpoints the logs that background recovery has written, and marks
// them as recovered. It skips logs that came into use meanwhile: even a read rebuilds a log's
// auxiliary files, and the checkpoint must not declare those durable.
func (d *Dir) checkpointRecovered(logs []recoveredLog) error {
	entries := make(map[*Log]ondisk.LogOffsets, len(logs))
	for _, r := range logs {
		if !r.log.filesMu.TryLock() {
			continue
		}
		defer r.log.filesMu.Unlock() // block loading until the log's entries are written
		if r.log.loadCount == r.loadCount && r.log.Err() == nil {
			entries[r.log] = r.file
		}
	}
	if err := d.Amend(d.replacing(entries)); err != nil {
		return err
	}
	for l := range entries {
		l.setLoadState(unloaded)
	}
	return nil
}

// syncLogDirOnce syncs the log directory itself, once.
func (r *Recoverer) syncLogDirOnce() error {
	r.logDirMu.Lock()
	defer r.logDirMu.Unlock()
	if r.logDirSynced {
		return nil
	}
	if err := r.d.FS.SyncDir(r.d.Path); err != nil {
		return err
	}
	r.logDirSynced = true
	return nil
}

// Took returns the duration of the background pass, or 0 until it is complete.
func (r *Recoverer) Took() time.Duration { return time.Duration(r.took.Load()) }

// Recovered counts the logs recovered since startup, in the background or on first use.
func (r *Recoverer) Recovered() int { return int(r.recovered.Load()) }
