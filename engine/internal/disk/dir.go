package disk

import (
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"syscall"
	"time"

	"kserver/engine/internal/background"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/internal/clock"
)

// Env is what the directories of a node share.
type Env struct {
	FS     *FS
	Clock  clock.Clock
	Logger *slog.Logger
	Runner background.Runner
	// Reserve returns the free bytes that records must leave on a file system of total bytes.
	Reserve func(total int64) int64
}

// Dir is one directory on a disk. All methods are safe for concurrent use.
//
// States: online -> offline (Fail: a write or sync failed; final until restart).
type Dir struct {
	*Env
	Path string
	// Appends tracks the calls that write to a log, and Commits the requested commit rounds.
	Appends PendingIO
	Commits TimedIO
	// OnNearlyFull, if not nil, is called after each measurement that finds the directory so, possibly during an append.
	OnNearlyFull func()

	onFail   func()
	failure  atomic.Pointer[error]
	failedAt atomic.Int64 // in Unix ms; 0 if no write or sync has failed
	written  atomic.Int64

	space     diskSpace
	watch     stallWatch
	isolation isolation
	changes   changes
	remover   remover
}

// New returns a directory without touching it. onFail is called when it goes offline, possibly under any lock.
func New(env *Env, path string, onFail func()) *Dir {
	d := &Dir{Env: env, Path: path, onFail: onFail}
	began := env.Clock.Now()
	uptime := func() time.Duration { return env.Clock.Now().Sub(began) }
	d.Appends.uptime, d.Commits.uptime, d.isolation.writes.uptime, d.changes.pending.uptime = uptime, uptime, uptime, uptime
	d.space.warnings.Interval = refusalLogInterval
	d.watch.d, d.watch.probes = d, env.Runner.NewGroup()
	d.remover = remover{d: d, janitor: background.NewJanitor(env.Runner, env.Clock)}
	return d
}

// Start starts the removal of files and the checks of the free space. They have a janitor of their own, so that freeing space
// never queues behind other work. makeRoom is that of TendBallast.
func (d *Dir) Start(makeRoom func()) {
	d.remover.janitor.Every(SpaceCheckInterval, func() {
		if d.Offline() != nil {
			return
		}
		d.TendBallast(makeRoom)
		d.CheckSpace()
	})
	d.remover.janitor.Start()
}

// Stop ends the background work that Start began.
func (d *Dir) Stop() {
	d.remover.janitor.Stop()
	d.remover.closeFile()
}

// SetAbsent makes d stand for a directory that is missing. It is offline with err, although nothing has failed.
func (d *Dir) SetAbsent(err error) { d.failure.Store(&err) }

// Offline returns the error that took the directory offline, or nil.
func (d *Dir) Offline() error {
	if p := d.failure.Load(); p != nil {
		return *p
	}
	return nil
}

// FailureTime is when a write or sync took the directory offline, the zero time if none did.
func (d *Dir) FailureTime() time.Time {
	if ms := d.failedAt.Load(); ms != 0 {
		return time.UnixMilli(ms)
	}
	return time.Time{}
}

// Fail takes the directory offline until restart and returns its first error, which all later calls
// also get. It may be called under any lock.
func (d *Dir) Fail(err error) error {
	wrapped := StorageError(d.Path, err)
	if d.failure.CompareAndSwap(nil, &wrapped) {
		d.failedAt.Store(d.Clock.Now().UnixMilli())
		d.Logger.Error("log directory is offline", "dir", d.Path, "err", err)
		d.onFail()
	}
	return d.Offline()
}

// WriteFailed classifies the error of a write. After a full disk or a shortage, the caller may try again. Any
// other error takes the directory offline.
func (d *Dir) WriteFailed(err error) error {
	switch {
	case err == nil:
		return nil
	case vfs.IsDiskFull(err):
		return fmt.Errorf("%w: %w: %w", ondisk.ErrStorage, ondisk.ErrDiskFull, err)
	case vfs.IsShortage(err):
		return StorageError(d.Path, err)
	}
	return d.Fail(err)
}

// ChangeFailed is WriteFailed for an operation that may also fail because of one unusable file, which leaves
// the directory online.
func (d *Dir) ChangeFailed(err error) error {
	if IsFailure(err) || vfs.IsDiskFull(err) {
		return d.WriteFailed(err)
	}
	return StorageError(d.Path, err)
}

// IsFailure reports whether err means a failing disk, as opposed to a problem of one log. A file that
// cannot be opened or read affects only its log, unless the file system has become read-only.
func IsFailure(err error) bool {
	switch {
	case err == nil, errors.Is(err, ondisk.ErrCorrupt), errors.Is(err, ondisk.ErrStorage), errors.Is(err, ondisk.ErrLogClosed),
		vfs.IsExhausted(err):
		return false
	}
	return errors.Is(err, syscall.EROFS) || !vfs.ChangedNothing(err)
}

// StorageError wraps err as the ondisk.ErrStorage of the log directory at path.
func StorageError(path string, err error) error {
	return fmt.Errorf("%w: log directory %s: %w", ondisk.ErrStorage, path, err)
}
