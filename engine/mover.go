package engine

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kserver/engine/internal/background"
	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/vfs"
	"kserver/internal/throttle"
)

// mover moves logs between log directories (KIP-113). It copies one log at a time, in the order of the
// requests, in short steps on a janitor of its own. The log stays in use, and stays the same Log.
//
// States of a move: queued (MoveLog) -> copying (futureLog.advance) -> waiting (MoveListener.MayMove) ->
// done (futureLog.promote). In each of them the move can be cancelled or fail, which discards the copy.
type mover struct {
	m        *LogManager
	janitor  *background.Janitor
	throttle throttle.Throttle
	chunk    atomic.Int64 // bytes to copy in one step

	// mu guards the fields below and the future logs. It is held during a step, so take it before any
	// other lock.
	mu       sync.Mutex
	queue    []*futureLog // the first is being copied
	futures  map[TopicPartition]*futureLog
	promised map[*logDir]int64 // the sizes of the logs that are to move into each directory
	listener MoveListener
	stepDue  bool // a step is scheduled
	closed   bool

	// listed is a copy of queue for callers that must not wait for a step, whose disk may hang.
	listMu sync.Mutex // never held during I/O
	listed []listedMove

	// copying is the log whose move has begun, and switching the same log during the last step of the move.
	copying, switching atomic.Pointer[Log]

	pending, completed, failed, bytes atomic.Int64
}

// listedMove is a move with the progress of its last completed step.
type listedMove struct {
	future    *futureLog
	size, end int64
}

// MoveListener takes part in the last step of each move. Its methods must not block or call the
// manager's methods for moves.
type MoveListener interface {
	// MayMove is called repeatedly once the copy has caught up. The log moves when it returns true.
	MayMove(l *Log) bool
	// MoveEnded is called when a move for which MayMove was called has ended, with or without success.
	MoveEnded(l *Log)
}

const (
	// maxMoveChunk is the most that one step copies, unless a single batch is larger.
	maxMoveChunk = 1 << 20
	// moveRetry is the pause before a move checks again what it is waiting for.
	moveRetry = 20 * time.Millisecond
)

func newMover(m *LogManager) *mover {
	v := &mover{m: m, futures: make(map[TopicPartition]*futureLog), promised: make(map[*logDir]int64)}
	v.janitor = background.NewJanitor(m.env.Runner, m.cfg.Clock)
	v.setRate(math.MaxInt64)
	return v
}

// SetMoveListener sets the listener of all moves. Without one, a log moves as soon as it is copied.
func (m *LogManager) SetMoveListener(listener MoveListener) {
	m.mover.mu.Lock()
	defer m.mover.mu.Unlock()
	m.mover.listener = listener
}

// SetMoveRate limits the bytes per second that moves copy. The default is no limit.
func (m *LogManager) SetMoveRate(bytesPerSecond int64) { m.mover.setRate(bytesPerSecond) }

func (v *mover) setRate(bytesPerSecond int64) {
	v.throttle.SetRate(float64(bytesPerSecond))
	v.chunk.Store(min(maxMoveChunk, bytesPerSecond/10))
}

// MoveLog starts to move a log to the directory dir, an element of Config.Dirs, and returns once the request
// is durable. It replaces an earlier move of the log to another directory, so naming the log's own
// directory cancels a move. No log moves before SetBrokerEpoch, because its directory holds the evidence
// of lost records until then. After a restart, AllFound starts unfinished moves again.
//
// Errors: ErrStorage (with ErrDiskFull if the log does not fit), ErrCorrupt, ErrLogClosed. It is also ErrStorage if a
// disk of this move, or of the one that is running, hangs.
func (m *LogManager) MoveLog(l *Log, dir string) error { return m.moveLog(l, dir, false) }

// moveLog is MoveLog. A resumed move is not checked for room in advance, because its earlier copy still
// takes up space. Each step checks the reserve anyway.
func (m *LogManager) moveLog(l *Log, dir string, resumed bool) error {
	to := m.partitionDir(dir)
	if to == nil || !NameFitsMove(l.TopicPartition()) {
		return fmt.Errorf("engine: %s cannot move to %s", l.TopicPartition(), dir)
	}
	v := m.mover
	if !resumed && !m.closed.Load() {
		if err := v.checkResponds(dirOf(l), to); err != nil {
			return err
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.closed {
		return fmt.Errorf("%w: %s", ErrLogClosed, l.TopicPartition())
	}
	earlier := v.futures[l.TopicPartition()]
	if earlier != nil && earlier.log.Log == l && earlier.to == to {
		return nil
	}
	if dirOf(l) != to {
		if err := v.check(l, to, resumed); err != nil {
			return err
		}
	}
	if earlier != nil {
		v.end(earlier, errMoveCancelled)
	}
	if dirOf(l) == to {
		return nil
	}
	f, err := newFutureLog(m, l, to)
	if err != nil {
		return err
	}
	v.queue, v.futures[l.TopicPartition()] = append(v.queue, f), f
	v.listMu.Lock()
	v.listed = append(v.listed, listedMove{future: f})
	v.listMu.Unlock()
	v.promised[to] += f.promised
	v.pending.Add(1)
	v.stepAfter(0)
	return nil
}

// checkResponds fails if one of dirs hangs, or a directory of the running move, which may then hold mu.
func (v *mover) checkResponds(dirs ...*logDir) error {
	v.listMu.Lock()
	if len(v.listed) > 0 {
		dirs = append(dirs, v.listed[0].future.from, v.listed[0].future.to)
	}
	v.listMu.Unlock()
	for _, d := range v.m.dirs {
		if slices.Contains(dirs, d) && d.Offline() == nil && (d.Hangs() || !d.Responds()) {
			return fmt.Errorf("%w: the disk of %s hangs", ErrStorage, d.Path)
		}
	}
	return nil
}

// NameFitsMove reports whether a partition's name is short enough for the directory names that a move uses.
func NameFitsMove(tp TopicPartition) bool { return ondisk.FitsFutureDir(tp) }

var errMoveCancelled = errors.New("the move was cancelled")

// check returns why a log cannot move to a directory, or nil.
func (v *mover) check(l *Log, to *logDir, resumed bool) error {
	if err := errors.Join(v.m.movable(l), to.Offline()); err != nil || resumed {
		return err
	}
	need := l.Size() + v.promised[to]
	if len(v.queue) > 0 && v.queue[0].to == to {
		need -= min(v.queue[0].size, v.queue[0].promised)
	}
	return to.CheckRoom(need, disk.ForRecords)
}

// movable returns why the log cannot be moved, or nil.
func (m *LogManager) movable(l *Log) error {
	if err := l.Err(); err != nil {
		return err
	}
	if m.UnderRepair(l.TopicPartition()) {
		return fmt.Errorf("%w: %w: %s is damaged or being repaired", ErrStorage, ErrCorrupt, l.TopicPartition())
	}
	return dirOf(l).Offline()
}

// stepAfter schedules the next step. mu is held.
func (v *mover) stepAfter(pause time.Duration) {
	if !v.stepDue && len(v.queue) > 0 {
		v.stepDue = true
		v.janitor.After(pause, v.step)
	}
}

// step advances the first move.
func (v *mover) step() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.stepDue = false
	if len(v.queue) == 0 {
		return
	}
	began := v.m.cfg.Clock.Now()
	if pause := v.throttle.Pause(began); pause > 0 {
		v.stepAfter(min(pause, time.Second)) // the rate may change
		return
	}
	f := v.queue[0]
	before := f.transferred
	done, err := v.advance(f)
	v.listMu.Lock()
	v.listed[0] = listedMove{f, f.size, f.end}
	v.listMu.Unlock()
	v.throttle.Record(int(f.transferred-before), began)
	v.bytes.Add(f.transferred - before)
	switch {
	case errors.Is(err, partlog.ErrMoveLater):
		v.stepAfter(moveRetry)
		return
	case done || err != nil:
		v.end(f, err)
	}
	v.stepAfter(0)
}

// advance does the next piece of a move. done means that the log is in its new directory.
func (v *mover) advance(f *futureLog) (done bool, err error) {
	l := f.log.Log
	if err := errors.Join(v.m.movable(l), f.to.Offline()); err != nil {
		return false, err
	}
	if f.began.IsZero() {
		if err := f.begin(); err != nil {
			return false, err
		}
	}
	if caughtUp, err := f.advance(v.chunk.Load()); err != nil || !caughtUp {
		return false, err
	}
	if v.m.brokerEpoch.Load() < 0 {
		return false, partlog.ErrMoveLater
	}
	v.switching.Store(l)
	if v.listener != nil && !v.listener.MayMove(l) {
		return false, partlog.ErrMoveLater
	}
	err = f.promote()
	return err == nil, err
}

// end removes a move from the queue. err is why it has failed, or nil. mu is held.
func (v *mover) end(f *futureLog, err error) {
	l := f.log.Log
	if v.queue[0] == f {
		v.queue[0], v.queue = nil, v.queue[1:]
	} else {
		v.queue = slices.DeleteFunc(v.queue, func(other *futureLog) bool { return other == f })
	}
	delete(v.futures, f.tp)
	v.promised[f.to] -= f.promised
	logger := f.log.Logger().With("from", f.from.Path, "to", f.to.Path)
	switch {
	case err == nil:
		v.completed.Add(1)
		logger.Info("moved a log to another log directory", "bytes", f.size, "ms", v.m.cfg.Clock.Now().Sub(f.began).Milliseconds())
	case errors.Is(err, errMoveCancelled), errors.Is(err, ErrLogClosed):
		logger.Info("cancelled the move of a log to another log directory")
	default:
		v.failed.Add(1)
		logger.Error("cannot move a log to another log directory", "err", err)
	}
	if err != nil {
		f.discard()
	}
	v.pending.Add(-1)
	v.copying.CompareAndSwap(l, nil)
	if v.switching.CompareAndSwap(l, nil) && v.listener != nil {
		v.listener.MoveEnded(l)
	}
	v.listMu.Lock()
	defer v.listMu.Unlock()
	v.listed = slices.DeleteFunc(v.listed, func(other listedMove) bool { return other.future == f })
}

// close closes the files of the move in progress. The next startup finds its directory.
func (v *mover) close() {
	v.janitor.Stop()
	v.mu.Lock()
	defer v.mu.Unlock()
	v.closed = true
	for _, f := range v.queue {
		f.closeFiles()
	}
}

// Switching reports whether a move of the log is in its last step: between the first MoveListener.MayMove
// and MoveListener.MoveEnded.
func Switching(l *Log) bool { return dirOf(l).m.mover.switching.Load() == l }

// FutureInfo describes the copy of a log that is moving.
type FutureInfo struct {
	TopicPartition
	Dir  string // the directory that the log moves to
	Size int64  // bytes copied
	// OffsetLag is the distance between the end of the copy and the end of the log. It is 0 until the
	// mover has loaded the log.
	OffsetLag int64
}

// Futures lists the moves that have not ended, in the order in which they run. It does not wait for a disk.
func (m *LogManager) Futures() []FutureInfo {
	v := m.mover
	v.listMu.Lock()
	defer v.listMu.Unlock()
	infos := make([]FutureInfo, 0, len(v.listed))
	for _, move := range v.listed {
		if f := move.future; f.log.Err() == nil {
			infos = append(infos, FutureInfo{f.tp, f.to.Path, move.size, max(0, f.log.KnownEnd()-move.end)})
		}
	}
	return infos
}

// MoveStats counts the moves between log directories since startup.
type MoveStats struct {
	Pending           int64 // moves that have not ended
	Completed, Failed int64
	Bytes             int64 // bytes copied
}

// MoveStats returns the counters of moves.
func (m *LogManager) MoveStats() MoveStats {
	v := m.mover
	return MoveStats{v.pending.Load(), v.completed.Load(), v.failed.Load(), v.bytes.Load()}
}

// discardDir removes a directory of tp that no log uses, if it exists. Its name is free on return, also
// after a crash.
func (d *logDir) discardDir(tp TopicPartition, path string, delayMs int64) error {
	if err := d.Offline(); err != nil {
		return err
	}
	fsys := d.FS
	gone := filepath.Join(d.Path, ondisk.RetiredDirName(tp, d.m.cfg.newUUID(), ondisk.DeleteDirSuffix))
	err := fsys.Rename(path, gone)
	switch {
	case vfs.IsNotExist(err):
		return nil
	case vfs.IsDiskFull(err):
		err = fsys.RemoveAll(path)
	}
	if err == nil {
		err = fsys.SyncDir(d.Path)
	}
	if err != nil {
		return d.WriteFailed(fmt.Errorf("removal of %s: %w", path, err))
	}
	d.removeRetired(partlog.MsDuration(delayMs), gone)
	return nil
}
