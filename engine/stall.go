package engine

import (
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kserver/engine/vfs"
)

// probeFile is the file in each log directory, and in log.journal.dir, that stallWatch writes. Its contents mean nothing.
const probeFile = "kserver-probe"

// stallWatch counts time in ticks, so that a pause of the whole process is not mistaken for a disk
// stall.
const (
	// stallTicks is the number of ticks in Config.StallTimeout. A probe that takes slowTicks counts as
	// slow, and keeps a stalled directory from recovering.
	stallTicks, slowTicks = 5, 3
	// A stalled directory recovers after minHoldTicks without a slow probe. The time doubles, up to
	// maxHoldTicks, with each stall that comes within resetHoldTicks of the last recovery. If
	// Config.Needed returns true, the time is reset to minHoldTicks.
	minHoldTicks, maxHoldTicks, resetHoldTicks = 2, 128, 300
)

// stallWatch finds out whether the disk of a log directory hangs. A long write or sync does not prove
// that, because a slow disk may have much to write. So the watch probes: it writes and syncs one block.
// It takes no lock that is held during I/O, and runs on timers, which a hung disk cannot block.
//
// States: healthy -> stalled (a probe took Config.StallTimeout) -> healthy (probes were quick for hold ticks).
type stallWatch struct {
	d *logDir
	// appends tracks calls that write to a log; commits tracks requested commit rounds.
	appends pendingIO
	commits timedIO
	stalled atomic.Bool
	probes  sync.WaitGroup // the goroutine of a probe

	mu      sync.Mutex
	cancel  func() // stops the timer
	stopped bool
	probing bool
	age     int // ticks since the last probe began
	quick   int // ticks since the last slow probe or the last recovery
	hold    int // 0 before the first stall
}

// pendingIO tracks operations of one kind that may wait for the disk. Times are since LogManager.opened.
type pendingIO struct {
	count      atomic.Int32
	progressAt atomic.Int64 // time of the last progress: an operation ended, or the first one began
}

func (p *pendingIO) begin(m *LogManager) {
	if p.count.Load() == 0 {
		p.progressAt.Store(int64(m.uptime()))
	}
	p.count.Add(1)
}

func (p *pendingIO) end(m *LogManager) {
	if p.count.Load() > 1 {
		p.progressAt.Store(int64(m.uptime()))
	}
	p.count.Add(-1)
}

// wait is how long operations have been pending without any of them ending.
func (p *pendingIO) wait(m *LogManager) time.Duration {
	if p.count.Load() == 0 {
		return 0
	}
	return m.uptime() - time.Duration(p.progressAt.Load())
}

// waitMemory is how long a timedIO remembers its longest operation.
const waitMemory = 10 * time.Second

// timedIO is a pendingIO that also measures how long its operations take. They may overlap, and end in order.
type timedIO struct {
	pendingIO
	mu    sync.Mutex
	began []time.Duration // of the pending operations, oldest first
	ended int64
	took  time.Duration // by those that have ended
	// longest holds the longest operation that ended in each of the recent seconds.
	longest [waitMemory / time.Second]struct{ second, took time.Duration }
}

func (t *timedIO) begin(m *LogManager) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pendingIO.begin(m)
	t.began = append(t.began, m.uptime())
}

func (t *timedIO) end(m *LogManager) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pendingIO.end(m)
	now := m.uptime()
	took := now - t.began[0]
	t.began, t.ended, t.took = slices.Delete(t.began, 0, 1), t.ended+1, t.took+took
	second := now.Truncate(time.Second)
	if l := &t.longest[now%waitMemory/time.Second]; took > l.took || l.second != second {
		l.second, l.took = second, took
	}
}

// stats returns how many operations have ended, how long all have taken, and the longest recent one. The durations
// include the pending operations.
func (t *timedIO) stats(m *LogManager) (ended int64, took, longest time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now, took := m.uptime(), t.took
	for _, l := range t.longest {
		if now-l.second <= waitMemory {
			longest = max(longest, l.took)
		}
	}
	for _, began := range t.began {
		took, longest = took+now-began, max(longest, now-began)
	}
	return t.ended, took, longest
}

func (m *LogManager) uptime() time.Duration { return m.cfg.Clock.Now().Sub(m.opened) }

// DiskWait reports how long appends and commits have made no progress, as the maximum over the log
// directories that are not isolated. Blocked appends also block their callers, which may be event loops. DiskWait never
// blocks.
func (m *LogManager) DiskWait() (appends, commits time.Duration) {
	for _, d := range m.dirs {
		if d.offline() == nil && !d.isolated() {
			appends, commits = max(appends, d.watch.appends.wait(m)), max(commits, d.watch.commits.wait(m))
		}
	}
	return appends, commits
}

// RecentCommitWait returns the longest time that a commit has taken in about the last ten seconds, in the directories
// that are not isolated. It never blocks.
func (m *LogManager) RecentCommitWait() (longest time.Duration) {
	for _, d := range m.dirs {
		if d.offline() == nil && !d.isolated() {
			_, _, wait := d.watch.commits.stats(m)
			longest = max(longest, wait)
		}
	}
	return longest
}

// Stalled reports whether a disk that the whole node depends on is hanging or was hanging recently: that of a
// directory that is not isolated (isolation.go). It never blocks.
func (m *LogManager) Stalled() bool {
	return slices.ContainsFunc(m.dirs, func(d *logDir) bool { return d.watch.stalled.Load() && !d.isolated() })
}

// Stalled reports whether the log's own directory is stalled, or the whole node is. It never blocks.
func (l *Log) Stalled() bool { return l.dir().watch.stalled.Load() || l.m.Stalled() }

// start begins the ticks, if Config.StallTimeout is set.
func (w *stallWatch) start() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.d.m.cfg.StallTimeout > 0 {
		w.nextTick()
	}
}

// nextTick sets the timer. mu is held.
func (w *stallWatch) nextTick() {
	cfg := &w.d.m.cfg
	w.cancel = cfg.Clock.AfterFunc(cfg.StallTimeout/stallTicks, w.tick)
}

func (w *stallWatch) tick() {
	m := w.d.m
	needed := w.stalled.Load() && m.cfg.Needed != nil && m.cfg.Needed()
	w.mu.Lock()
	if w.stopped {
		w.mu.Unlock()
		return
	}
	if w.d.offline() != nil { // offline is permanent and is reported separately
		w.stalled.Store(false)
		w.mu.Unlock()
		return
	}
	was := w.stalled.Load()
	is := w.advance(was, needed)
	w.stalled.Store(is)
	busy := w.appends.count.Load() > 0 || w.commits.count.Load() > 0
	if !w.probing && (is || busy || m.cfg.JoinsCluster && w.age >= stallTicks) {
		w.beginProbe()
	}
	w.nextTick()
	w.mu.Unlock()

	if is && m.cfg.OnStalled != nil {
		m.cfg.OnStalled()
	}
	// Log last, because the broker's own log output may go to the stalled disk.
	switch {
	case is && !was:
		m.logger.Error("log directory is stalled: writes to its disk do not complete. Partitions with other in-sync replicas fail over",
			"dir", w.d.path, "log.dir.stall.timeout.ms", m.cfg.StallTimeout.Milliseconds())
	case was && !is:
		m.logger.Info("log directory is no longer stalled", "dir", w.d.path)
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
	if x := w.d.m.cfg.Background; x != nil {
		x.Post(w.probe)
		return
	}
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
	err := writeProbe(w.d.m.fs, filepath.Join(w.d.path, probeFile))
	if j := w.d.journal; j.isAway() && j.enabled() { // commits and checkpoints depend on that disk too
		err = errors.Join(err, writeProbe(w.d.m.fs, filepath.Join(w.d.m.cfg.JournalDir, probeFile)))
	}
	if err != nil {
		w.d.m.logger.Debug("probe of a log directory failed", "dir", w.d.path, "err", err)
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

// stop ends the ticks and waits for a probe that is under way.
func (w *stallWatch) stop() {
	w.mu.Lock()
	w.stopped = true
	if w.cancel != nil {
		w.cancel()
	}
	w.mu.Unlock()
	w.probes.Wait()
}
