package disk

import (
	"errors"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"kserver/engine/internal/background"
	"kserver/engine/vfs"
)

// probeFile is the file in each log directory, and in log.journal.dir, that stallWatch writes. Its contents mean nothing.
const probeFile = "kserver-probe"

// stallWatch counts time in ticks, so that a pause of the whole process is not mistaken for a disk
// stall.
const (
	// stallTicks is the number of ticks in WatchConfig.Timeout. A probe that takes slowTicks counts as
	// slow, and keeps a stalled directory from recovering.
	stallTicks, slowTicks = 5, 3
	// A stalled directory recovers after minHoldTicks without a slow probe. The time doubles, up to
	// maxHoldTicks, with each stall that comes within resetHoldTicks of the last recovery. If
	// WatchConfig.Needed returns true, the time is reset to minHoldTicks.
	minHoldTicks, maxHoldTicks, resetHoldTicks = 2, 128, 300
)

// stallWatch finds out whether the disk of a log directory hangs. A long write or sync does not prove
// that, because a slow disk may have much to write. So the watch probes: it writes and syncs one block.
// It takes no lock that is held during I/O, and runs on timers, which a hung disk cannot block.
//
// States: healthy -> stalled (a probe took WatchConfig.Timeout) -> healthy (probes were quick for hold ticks).
type stallWatch struct {
	d       *Dir
	cfg     WatchConfig
	stalled atomic.Bool
	probes  background.Group

	mu      sync.Mutex
	cancel  func() // stops the timer
	stopped bool
	overdue bool // see AbandonIfHung
	probing bool
	age     int // ticks since the last probe began
	quick   int // ticks since the last slow probe or the last recovery
	hold    int // 0 before the first stall
}

// WatchConfig says how a directory is watched. The functions must not block, and the first two may be nil.
type WatchConfig struct {
	// Timeout is how long a probe may take before the directory counts as stalled.
	Timeout time.Duration
	// WhenIdle probes also while no append, commit or change is pending.
	WhenIdle bool
	// Writers, if positive, isolates the directory, and limits the callers in WithSlot.
	Writers int
	// OnStalled is called several times in each Timeout while the directory is stalled.
	OnStalled func()
	// Needed reports whether no other node can replace this one.
	Needed func() bool
	// DependsOn returns a directory on another device that commits need at the moment, or "".
	DependsOn func() string
}

// Watch starts the probes. Call it before the first append.
func (d *Dir) Watch(cfg WatchConfig) {
	if cfg.Writers > 0 {
		d.isolation.slots = make(chan struct{}, cfg.Writers)
	}
	d.watch.mu.Lock()
	defer d.watch.mu.Unlock()
	d.watch.cfg = cfg
	d.watch.nextTick()
}

// Stalled reports whether the disk is hanging or was hanging recently.
func (d *Dir) Stalled() bool { return d.watch.stalled.Load() }

// AbandonIfHung notes that a shutdown has reached its timeout.
func (d *Dir) AbandonIfHung() {
	d.watch.mu.Lock()
	defer d.watch.mu.Unlock()
	d.watch.overdue = true
}

// Abandoned reports whether AbandonIfHung was called, and the current probe has taken WatchConfig.Timeout.
func (d *Dir) Abandoned() bool {
	w := &d.watch
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.overdue && w.probing && w.age >= stallTicks
}

func (w *stallWatch) probeIsSlow() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.probing && w.age >= slowTicks
}

// nextTick sets the timer. mu is held.
func (w *stallWatch) nextTick() {
	w.cancel = w.d.Clock.AfterFunc(w.cfg.Timeout/stallTicks, w.tick)
}

func (w *stallWatch) tick() {
	needed := w.stalled.Load() && w.cfg.Needed != nil && w.cfg.Needed()
	w.mu.Lock()
	if w.stopped {
		w.mu.Unlock()
		return
	}
	if w.d.Offline() != nil { // offline is permanent and is reported separately
		w.stalled.Store(false)
		w.mu.Unlock()
		return
	}
	was := w.stalled.Load()
	is := w.advance(was, needed)
	w.stalled.Store(is)
	busy := w.d.Appends.count.Load() > 0 || w.d.Commits.count.Load() > 0 || w.d.changes.pending.count.Load() > 0
	if !w.probing && (is || busy || w.overdue || w.cfg.WhenIdle && w.age >= stallTicks) {
		w.beginProbe()
	}
	w.nextTick()
	w.mu.Unlock()

	if is && w.cfg.OnStalled != nil {
		w.cfg.OnStalled()
	}
	// Log last, because the broker's own log output may go to the stalled disk.
	switch {
	case is && !was:
		w.d.Logger.Error("log directory is stalled: writes to its disk do not complete. Partitions with other in-sync replicas fail over",
			"dir", w.d.Path, "log.dir.stall.timeout.ms", w.cfg.Timeout.Milliseconds())
	case was && !is:
		w.d.Logger.Info("log directory is no longer stalled", "dir", w.d.Path)
	}
}

// advance counts a tick, and reports whether the directory is stalled after it. mu is held.
func (w *stallWatch) advance(stalled, needed bool) bool {
	w.age++
	w.quick++
	switch {
	case stalled && w.probing && w.age >= slowTicks:
		w.quick = 0
	case stalled && !w.probing && (w.quick > w.hold || needed && w.quick > minHoldTicks):
		w.quick = 0
		return false
	case !stalled && w.probing && w.age >= stallTicks:
		if w.quick > resetHoldTicks {
			w.hold = 0
		}
		w.hold, w.quick = min(max(2*w.hold, minHoldTicks), maxHoldTicks), 0
		return true
	}
	return stalled
}

// beginProbe starts a probe in the background. mu is held.
func (w *stallWatch) beginProbe() {
	w.probing, w.age = true, 0
	w.probes.Go(w.probe)
}

func (w *stallWatch) probe() {
	w.mu.Lock()
	stopped := w.stopped
	w.mu.Unlock()
	if stopped {
		return
	}
	// An error also shows that the disk responds. Appends and commits detect a full or broken disk
	// themselves.
	err := writeProbe(w.d.FS, filepath.Join(w.d.Path, probeFile))
	if other := w.cfg.DependsOn(); other != "" {
		err = errors.Join(err, writeProbe(w.d.FS, filepath.Join(other, probeFile)))
	}
	if err != nil {
		w.d.Logger.Debug("probe of a log directory failed", "dir", w.d.Path, "err", err)
	}
	w.mu.Lock()
	w.probing = false
	w.mu.Unlock()
}

// writeProbe overwrites its block in place, so that the sync need not wait for the journal of the file system.
func writeProbe(fsys vfs.FS, path string) error {
	f, err := fsys.OpenReadWrite(path, true)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(make([]byte, vfs.BlockBytes), 0); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// Unwatch ends the probes, and waits for one that is under way.
func (d *Dir) Unwatch() {
	w := &d.watch
	w.mu.Lock()
	w.stopped = true
	if w.cancel != nil {
		w.cancel()
	}
	w.mu.Unlock()
	w.probes.Wait()
}
