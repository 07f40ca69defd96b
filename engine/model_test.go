package engine

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"kserver/engine/internal/commit"
	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// The model test takes a random walk over all operations that change a Log or a LogManager
// (model_ops_test.go), on two log directories. At any file operation the process may be killed, the power
// may fail, or descriptors or space may run out. The node must always start again, and each log must then
// be a gapless prefix of what was written that includes every acknowledged record.
//
// KSERVER_CRASH_SEEDS and KSERVER_CRASH_SEED select the walks, as in the crash suite.

// modelRecord is a record that was appended.
type modelRecord struct {
	offset     int64
	value      string // without its padding
	superseded bool   // it shares its key with other records, so compaction may remove it
}

// modelPartition is what a log must and may contain.
type modelPartition struct {
	id      [16]byte
	cfg     LogConfig
	epoch   int32
	records []modelRecord
	acked   int64 // the records below this offset survive any crash
	// minStart is the lowest allowed log start offset. The records from maxStart on must be local.
	minStart, maxStart int64
	// reused means that a deleted log had the same topic id. A crash may bring that log back, until this one
	// has durable records.
	reused bool
}

// walk is one run of the model test.
type walk struct {
	t       testing.TB
	rand    *rand.Rand
	clock   *manualClock
	mem     *vfs.Mem
	fault   *vfs.Fault
	device  slowDevice
	m       *LogManager
	live    map[TopicPartition]*modelPartition
	deleted map[TopicPartition]*modelPartition
	// mayFail is set once an injected error may have taken a directory offline.
	mayFail    bool
	journalDir bool // the journals are in a directory of their own
	injected   int
	serial     int
	partition  int32
	story      []string
}

var modelDirs = []string{"/one", "/two"}

func (w *walk) note(format string, args ...any) {
	w.story = append(w.story, fmt.Sprintf(format, args...))
}

func (w *walk) chance(oneIn int) bool { return w.rand.IntN(oneIn) == 0 }

func oneOf[T any](w *walk, choices ...T) T { return choices[w.rand.IntN(len(choices))] }

// inject arms a random fault, which begins within the next few file operations.
func (w *walk) inject(within int) {
	first, count, seen := w.rand.IntN(within), oneOf(w, 1, 2, 3, 12), 0
	fail := func(err error, ops ...vfs.Op) {
		w.note("inject %v at %d, %d times, in %v", err, first, count, ops)
		for _, op := range ops {
			w.fault.AddRule(vfs.Rule{Op: op, Err: err, Bytes: first * 7, When: func() bool {
				seen++
				return seen > first && seen <= first+count
			}, Fired: func(op vfs.Op, name string) {
				w.injected++
				w.mayFail = w.mayFail || err == syscall.ENOSPC && !slices.Contains(needsSpace, op)
				w.note("  %v: %s %s", err, op, name)
			}})
		}
	}
	switch w.rand.IntN(7) {
	case 0, 1:
		w.note("crash after %d operations", first)
		w.fault.CrashAfter(first)
	case 2, 3, 4:
		fail(syscall.EMFILE, vfs.OpOpen, vfs.OpCreate, vfs.OpList, vfs.OpSyncDir, vfs.OpSyncAll)
	case 5:
		fail(syscall.ENOSPC, needsSpace...)
	default:
		fail(syscall.ENOSPC, vfs.OpRename, vfs.OpSync, vfs.OpSyncDir, vfs.OpTruncate)
	}
}

// observe raises the acknowledged offsets to what the logs have promised.
func (w *walk) observe() {
	for tp, p := range w.live {
		if l, ok := w.m.Log(tp); ok && partlog.ViewOf(l).IsLoaded() && l.Err() == nil && !w.m.UnderRepair(tp) {
			if end := partlog.ViewOf(l).SyncedEnd(); end > p.acked {
				p.acked, p.reused = end, false
			}
		}
	}
}

// crash ends the process, and perhaps cuts the power too.
func (w *walk) crash() {
	w.fault.CrashAfter(0)
	if w.m != nil {
		_ = w.m.Close() // all disk operations fail
		w.m = nil
	}
	if seed := w.rand.Uint64(); w.mayFail || w.chance(2) { // Mem cannot drop from its cache what a failed sync has lost
		w.note("power loss, mode %d", seed%4)
		w.mem = w.mem.Crash(seed)
	} else {
		w.note("kill")
		w.mem = w.mem.Kill()
	}
}

// loseCheckpoints removes or empties checkpoint files of a stopped node. Without a recovery point, unsynced records that the crash has
// taken from the end of a segment look like a gap that Kafka's compaction has left.
func (w *walk) loseCheckpoints() error {
	for _, p := range w.live {
		for i := range p.records {
			p.records[i].superseded = p.records[i].superseded || p.records[i].offset >= p.acked
		}
	}
	for _, name := range []string{ondisk.RecoveryPointFile, ondisk.HighWatermarkFile, ondisk.CleanerCheckpointFile} {
		path := oneOf(w, modelDirs...) + "/" + name
		w.note("lose %s", path)
		if w.chance(2) {
			if err := vfs.ReplaceFileDurably(w.mem, filepath.Dir(path), path, nil); err != nil && !vfs.IsNotExist(err) {
				return err
			}
		} else if err := w.mem.RemoveAll(path); err != nil {
			return err
		}
	}
	return nil
}

// start starts the node. Faults may hit the first attempts.
func (w *walk) start() error {
	for {
		w.fault, w.mayFail, w.injected = vfs.NewFault(w.mem), false, 0
		faulty := w.chance(4)
		if faulty {
			w.inject(60)
		}
		err := w.open()
		if w.fault.ClearRules(); !w.fault.Crashed() && err == nil && w.offline() == nil {
			return nil
		}
		if !faulty {
			return errors.Join(err, w.offline())
		}
		w.crash()
	}
}

// open opens the manager and compares it with the model, as a broker compares it with the metadata.
func (w *walk) open() (err error) {
	cfg := Config{
		FS: w.fault, Dirs: modelDirs, Clock: w.clock, Stepped: true, SyncThreads: 1, Random: seededBytes{w.rand},
		CheckpointBytes: oneOf[int64](w, 20_000, 1<<30, 1<<30), MaxOpenFiles: oneOf(w, 16, 4096), journalAfter: 1,
		JournalBytes: commit.MinJournalFiles * oneOf[int64](w, -1, 16<<10, 512<<10, 512<<10), SlowDevice: w.device.write,
		mixRounds: func(commits int) int { return oneOf(w, 0, 0, w.rand.IntN(commits+1)) },
	}
	if w.journalDir {
		cfg.JournalDir = "/journals"
		if err := disk.MakeDirDurably(w.fault, cfg.JournalDir); err != nil {
			return err
		}
	}
	w.note("start with a journal of %d bytes in %q", cfg.JournalBytes, cfg.JournalDir)
	if w.m, err = tryOpen(cfg); err != nil {
		return err
	}
	if err := w.offline(); err != nil {
		return err
	}
	for _, l := range partlog.SortLogs(w.m.Logs()) {
		if err := w.discardStray(l); err != nil {
			return fmt.Errorf("%s: %w", l.TopicPartition(), err)
		}
	}
	for _, tp := range slices.SortedFunc(maps.Keys(w.live), TopicPartition.Compare) {
		if err := w.reopen(tp, w.live[tp]); err != nil {
			return fmt.Errorf("%s: %w", tp, err)
		}
	}
	w.m.AllFound()
	w.m.SetBrokerEpoch(int64(len(w.story)))
	return nil
}

type seededBytes struct{ rand *rand.Rand }

func (s seededBytes) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = byte(s.rand.Uint32())
	}
	return len(b), nil
}

func (w *walk) offline() error {
	if w.m != nil && w.m.offlineDir() != nil {
		return w.m.offlineDir().Offline()
	}
	return nil
}

// discardStray deletes a log whose deletion a crash has undone. If it opens, it must not look like a log
// that starts later or has gaps: its replica may have been assigned to the broker again.
func (w *walk) discardStray(l *Log) error {
	id, known := l.TopicID()
	if p := w.live[l.TopicPartition()]; p != nil && !p.reused && (id == p.id || !known) {
		return nil
	}
	if p := w.deleted[l.TopicPartition()]; p != nil && w.live[l.TopicPartition()] == nil && id == p.id && l.Load() == nil {
		l.SetConfig(p.cfg)
		if err := p.matches(l); err != nil {
			return fmt.Errorf("deleted log: %w", err)
		}
	}
	w.note("delete the stray %s", l.TopicPartition())
	return w.m.Delete(l.TopicPartition())
}

// reopen checks a log after a start. What it has then counts as acknowledged.
func (w *walk) reopen(tp TopicPartition, p *modelPartition) error {
	l, err := w.m.Reopen(tp, p.id, p.cfg)
	if err == nil && oldCopyOf(l) != nil {
		l, err = w.m.UndoRepair(l, false)
	}
	if err != nil || w.chance(4) && p.acked == p.end() && len(p.records) > 0 { // some logs are left to the background recovery
		return err
	}
	if err := errors.Join(l.Load(), l.Err()); err != nil {
		return err
	}
	end := l.LogEndOffset()
	if end < p.acked {
		return fmt.Errorf("the log ends at %d, but %d was acknowledged", end, p.acked)
	}
	if start := l.LogStartOffset(); start < min(p.minStart, end) {
		return fmt.Errorf("the log starts at %d, but the records below %d were deleted", start, p.minStart)
	}
	if err := p.matches(l); err != nil {
		return err
	}
	w.note("found %s: [%d, %d)", tp, l.LogStartOffset(), end)
	p.cut(end)
	p.acked = end
	return nil
}

func (p *modelPartition) end() int64 {
	if len(p.records) == 0 {
		return 0
	}
	return p.records[len(p.records)-1].offset + 1
}

// cut drops the records from end on.
func (p *modelPartition) cut(end int64) {
	p.records = slices.DeleteFunc(p.records, func(r modelRecord) bool { return r.offset >= end })
	p.acked, p.minStart = min(p.acked, end), min(p.minStart, end)
}

// matches checks that the log has exactly the model's records between its start and its end.
func (p *modelPartition) matches(l *Log) error {
	start, end := l.LocalLogStartOffset(), l.LogEndOffset()
	if start > p.maxStart {
		return fmt.Errorf("the log starts at %d, but only the records below %d may be gone", start, p.maxStart)
	}
	all, err := tryReadAll(l, start)
	if err != nil {
		return err
	}
	found, err := valuesByOffset(all, start)
	if err != nil {
		return err
	}
	for _, r := range p.records {
		value, ok := found[r.offset]
		if delete(found, r.offset); ok && value != r.value || !ok && !r.superseded && r.offset >= start && r.offset < end {
			return fmt.Errorf("offset %d has %q, want %q; the log is [%d, %d)", r.offset, value, r.value, start, end)
		}
	}
	if len(found) > 0 {
		return fmt.Errorf("records that were never appended, or were truncated: %v", found)
	}
	return nil
}

// valuesByOffset returns the values of the records in whole batches, from the offset start on.
func valuesByOffset(all []byte, start int64) (map[int64]string, error) {
	values := map[int64]string{}
	for len(all) > 0 {
		b, rest, err := recordbatch.Next(all)
		if err == nil {
			err = b.CheckCRC()
		}
		if err != nil {
			return nil, err
		}
		for r, err := range b.Records(0) {
			if err != nil {
				return nil, err
			}
			if offset := b.BaseOffset() + int64(r.OffsetDelta); offset >= start {
				values[offset], _, _ = strings.Cut(string(r.Value[:min(len(r.Value), 16)]), " ")
			}
		}
		all = rest
	}
	return values, nil
}

// step runs one random operation, perhaps with a fault, and restarts the node if it has stopped.
func (w *walk) step() error {
	if w.chance(8) {
		w.inject(oneOf(w, 3, 12, 40))
	}
	op, before := w.pickOp(), w.injected
	if w.chance(3) { // several operations in a row meet on one partition
		w.partition = w.rand.Int32N(4)
	}
	tp := TopicPartition{Topic: "t", Partition: w.partition}
	w.note("%s %s", op.name, tp)
	err := w.run(op, tp)
	if err != nil {
		w.note("  failed: %v", err)
	}
	offline := w.offline()
	switch {
	case w.fault.Crashed(), w.mayFail && (offline != nil || err != nil):
		w.crash()
	case offline != nil:
		return fmt.Errorf("a passing shortage took a directory offline: %w", offline)
	case err != nil && w.injected == before:
		return fmt.Errorf("an operation failed without a fault: %w", err)
	case w.m != nil:
		w.observe()
		return nil
	}
	if w.chance(10) {
		if err := w.loseCheckpoints(); err != nil {
			return err
		}
	}
	return w.start()
}

// runWalk takes the walk of a seed. The error ends with the steps that led to it.
func runWalk(t testing.TB, seed uint64) (err error) {
	w := &walk{
		journalDir: seed%3 == 0,
		t:          t, rand: rand.New(rand.NewPCG(seed, 2)), clock: newManualClock(), mem: vfs.NewMem(),
		live: map[TopicPartition]*modelPartition{}, deleted: map[TopicPartition]*modelPartition{},
	}
	w.mem.SetClock(w.clock.Now)
	err = w.start()
	for i := 0; i < 200 && err == nil; i++ {
		err = w.step()
	}
	if err == nil {
		w.crash()
		err = w.start()
	}
	if err != nil {
		return fmt.Errorf("KSERVER_CRASH_SEED=%d: %w\n\t%s", seed, err, strings.Join(w.story, "\n\t"))
	}
	return nil
}

func TestRandomOperationsAndFaults(t *testing.T) {
	t.Parallel()
	for _, seed := range seeds(t, 1+150/stride()) {
		if err := runWalk(t, seed); err != nil {
			t.Error(err)
		}
	}
}
