package engine

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/vfs"
	"kserver/internal/testkit"
	"kserver/protocol/recordbatch"
)

// lazyOnce crashes a workload after n operations and then restarts several times. Each run uses some
// logs in random order, recovers in the background, checkpoints, and shuts down cleanly or crashes.
// Whatever a log has served must still be there at the end, regardless of the other logs.
func lazyOnce(t testing.TB, n int, seed uint64) (finished bool, err error) {
	w := newWorld(t, seed)
	rng := rand.New(rand.NewPCG(seed, uint64(n)))
	mem := vfs.NewMem()
	disk, finished := w.run(mem, n, seed)
	if rng.IntN(2) == 0 {
		disk = mem.Kill()
	}
	for start := range 3 {
		if disk, err = w.liveOn(disk, rng); err != nil {
			return finished, fmt.Errorf("start %d: %w", start, err)
		}
	}
	return finished, w.check(disk)
}

// liveOn runs the manager once on a crashed disk, and returns the disk after the next crash.
func (w *world) liveOn(disk *vfs.Mem, rng *rand.Rand) (*vfs.Mem, error) {
	m, err := tryOpen(w.config(disk))
	if err != nil {
		return nil, err
	}
	tps := slices.SortedFunc(maps.Keys(w.model), func(a, b TopicPartition) int {
		if a.Compare(b) < 0 {
			return -1
		}
		return 1
	})
	var acts []func() error
	for _, tp := range tps {
		acts = append(acts, func() error { return w.use(m, tp) })
	}
	acts = append(acts, func() error { m.Step(); return nil }, m.Checkpoint, m.RunRetention)
	rng.Shuffle(len(acts), func(i, j int) { acts[i], acts[j] = acts[j], acts[i] })
	for _, act := range acts[:rng.IntN(len(acts)+1)] {
		if err := act(); err != nil {
			return nil, errors.Join(err, m.Close())
		}
	}
	left := m.Dirs()[0].UnrecoveredLogs
	after := disk.Crash(rng.Uint64())
	if rng.IntN(3) == 0 {
		after = disk.Kill()
	}
	if err := m.Close(); err != nil {
		return nil, err
	}
	_, err = disk.Stat("/data/" + ondisk.CleanShutdownFile)
	if clean := err == nil; clean != (left == 0) {
		return nil, fmt.Errorf("clean shutdown marked %v with %d logs not recovered", clean, left)
	}
	if rng.IntN(3) == 0 {
		after = disk
	}
	return after, nil
}

// use accesses a log, for the first time or again. The records that it serves count as durable.
func (w *world) use(m *LogManager, tp TopicPartition) error {
	model := w.model[tp]
	l, ok := m.Log(tp)
	if !ok || model.deleted || !model.created {
		return nil
	}
	l.SetConfig(crashLogConfig())
	id, known := l.TopicID()
	if known && id != model.id {
		return nil
	}
	if err := l.Load(); err != nil {
		return fmt.Errorf("%s: %w", tp, err)
	}
	if !known {
		model.idLost = true // the metadata log would restore the id
	}
	start, end := l.LogStartOffset(), l.DurableEndOffset()
	if end < model.durable {
		return fmt.Errorf("%s: ends at %d, %d was durable", tp, end, model.durable)
	}
	if end > model.maxStart {
		model.durable = max(model.durable, end)
	}
	if _, _, err := w.checkContents(l, model, start, l.LogEndOffset()); err != nil {
		return fmt.Errorf("%s: %w", tp, err)
	}
	return nil
}

// lazyEverywhere is lazyOnce at each operation.
func lazyEverywhere(t testing.TB, seed uint64) (points int, err error) {
	for n := 0; ; n += stride() {
		finished, err := lazyOnce(t, n, seed)
		if err != nil {
			return n, fmt.Errorf("lazy recovery, KSERVER_CRASH_SEED=%d, operation %d: %w", seed, n, err)
		}
		if finished {
			return n, nil
		}
	}
}

func TestLazyRecoveryInAnyOrder(t *testing.T) {
	t.Parallel()
	for _, seed := range seeds(t, 4) {
		points, err := lazyEverywhere(t, seed)
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("seed %d: %d crash points", seed, points)
	}
}

// killedLogs returns the disk of a killed manager with n logs of 5 batches each, the last of which is torn.
func killedLogs(t testing.TB, n int) *vfs.Mem {
	t.Helper()
	mem := vfs.NewMem()
	m := openManager(t, Config{FS: mem, Stepped: true})
	for i := range n {
		l := create(t, m, TopicPartition{Topic: "k", Partition: int32(i)}, testLogConfig())
		for range 5 {
			appendBatch(t, l, batchSpec{Value: fmt.Sprint(i), PadBytes: 300})
		}
	}
	m.Step()
	for i := range n {
		dir := fmt.Sprintf("/data/k-%d", i)
		files, err := ondisk.ListLogFiles(mem, dir)
		if err != nil {
			t.Fatal(err)
		}
		f, err := mem.OpenReadWrite(dir+"/"+ondisk.OffsetFileName(files.Bases[len(files.Bases)-1])+".log", false)
		if err != nil {
			t.Fatal(err)
		}
		size, err := f.Size()
		if err == nil {
			_, err = f.WriteAt([]byte("half a batch"), size)
		}
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
	}
	killed := mem.Kill()
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	return killed
}

// listGate blocks the first listing of a directory until the gate is opened.
type listGate struct {
	vfs.FS
	dir           string
	once          sync.Once
	entered, open chan struct{}
}

func (g *listGate) List(path string) ([]vfs.Entry, error) {
	if path == g.dir {
		g.once.Do(func() { close(g.entered) })
		<-g.open
	}
	return g.FS.List(path)
}

// The first use of a log waits only for that log, even while background recovery of another log is
// blocked on the disk.
func TestFirstUseWaitsForNoOther(t *testing.T) {
	const logs = 40
	gate := &listGate{FS: killedLogs(t, logs), dir: "/data/k-0", entered: make(chan struct{}), open: make(chan struct{})}
	m := openManager(t, Config{FS: gate, RecoveryThreads: 1})
	<-gate.entered
	l, _ := m.Log(TopicPartition{Topic: "k", Partition: logs - 1})
	if got := batches(t, readAll(t, l, 0)); len(got) != 5 || l.DurableEndOffset() != 5 {
		t.Fatalf("%d batches, durable to %d", len(got), l.DurableEndOffset())
	}
	if d := m.Dirs()[0]; d.RecoveredLogs != 1 || d.UnrecoveredLogs != logs-1 {
		t.Fatalf("%+v", d)
	}
	other, _ := m.Log(TopicPartition{Topic: "k", Partition: 1})
	if other.Loaded() || other.Size() == 0 || other.Loaded() {
		t.Fatal("the size of a log is known without a load")
	}
	open := m.OpenFiles()
	close(gate.open)
	testkit.Quick.WaitFor(t, "the recovery of the others in the background", func() bool { return m.Dirs()[0].UnrecoveredLogs == 0 })
	if other.Loaded() || m.OpenFiles() > open {
		t.Fatalf("the background keeps what nobody uses: %d open files, %d before", m.OpenFiles(), open)
	}
	if got := batches(t, readAll(t, other, 0)); len(got) != 5 || other.DurableEndOffset() != 5 {
		t.Fatalf("%d batches, durable to %d", len(got), other.DurableEndOffset())
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := gate.Stat("/data/" + ondisk.CleanShutdownFile); err != nil {
		t.Fatal(err)
	}
}

// Recovery neither writes nor syncs a log without appends since the last checkpoint, after a clean or
// an unclean shutdown.
func TestRecoveryLeavesUnchangedLogsAlone(t *testing.T) {
	mem := vfs.NewMem()
	m := openManager(t, Config{FS: mem, Stepped: true})
	used := TopicPartition{Topic: "k", Partition: 0}
	for i := range 8 {
		l := create(t, m, TopicPartition{Topic: "k", Partition: int32(i)}, testLogConfig())
		for n := range 20 {
			appendBatch(t, l, batchSpec{Value: fmt.Sprint(i), PadBytes: 300, TS: 1_700_000_000_000 + int64(n)})
		}
		m.Step()
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	m = openManager(t, Config{FS: mem, Stepped: true})
	l, _ := m.Log(used)
	l.SetConfig(testLogConfig())
	appendBatch(t, l, batchSpec{Value: "more"})
	m.Step()
	killed := mem.Kill()
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	fault := vfs.NewFault(killed)
	fault.StartLog()
	m = openManager(t, Config{FS: fault, Stepped: true})
	m.Step()
	if d := m.Dirs()[0]; d.RecoveredLogs != 8 || d.UnrecoveredLogs != 0 {
		t.Fatalf("%+v", d)
	}
	changes := 0
	for _, op := range fault.Log() {
		if strings.Contains(op, " /data/k-0/") {
			changes++
		} else if strings.Contains(op, " /data/k-") {
			t.Error(op)
		}
	}
	if changes == 0 {
		t.Error("the log with a new batch was not written")
	}
	for _, l := range m.Logs() {
		want := 20
		if l.TopicPartition() == used {
			want++
		}
		if got := batches(t, readAll(t, l, 0)); len(got) != want {
			t.Errorf("%s: %d batches", l.TopicPartition(), len(got))
		}
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
}

// First uses, background recovery, deletions, retention, size queries, checkpoints and Close all run
// concurrently.
func TestRecoveryRaces(t *testing.T) {
	const logs = 2*disk.BulkSyncs + 10
	disk := killedLogs(t, logs)
	for round := range 4 {
		mem := disk.Kill()
		m := openManager(t, Config{FS: mem, RecoveryThreads: 3})
		var wg sync.WaitGroup
		for i := range 4 {
			rng := rand.New(rand.NewPCG(uint64(round), uint64(i)))
			wg.Go(func() {
				for range logs {
					if err := raceOnce(m, TopicPartition{Topic: "k", Partition: int32(rng.IntN(logs))}, rng.IntN(12)); err != nil {
						t.Error(err)
					}
				}
			})
		}
		if round%2 == 0 {
			wg.Wait()
		}
		if err := m.Close(); err != nil {
			t.Error(err)
		}
		wg.Wait()
		m = openManager(t, Config{FS: mem})
		for _, l := range m.Logs() {
			if got := batches(t, readAll(t, l, 0)); len(got) < 5 {
				t.Errorf("%s: %d batches", l.TopicPartition(), len(got))
			}
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// raceOnce runs one operation on a log that may be deleted or closed.
func raceOnce(m *LogManager, tp TopicPartition, what int) error {
	l, ok := m.Log(tp)
	if !ok {
		return nil
	}
	var err error
	switch what {
	case 0:
		err = m.Delete(tp)
	case 1:
		err = m.RunRetention()
	case 2:
		err = m.Checkpoint()
	case 3:
		l.Size()
		m.Counts()
		m.Dirs()
	case 4, 5:
		b := recordbatch.NewBuilder(recordbatch.BuilderConfig{})
		b.Append(1_700_000_000_000, nil, []byte("more"))
		var batch recordbatch.Batch
		if batch, err = b.Build(); err == nil {
			_, err = l.AppendAsLeader(batch, AppendOptions{LeaderEpoch: 2})
		}
	default:
		if err = l.Load(); err == nil {
			var all []byte
			if all, err = tryReadAll(l, 0); err == nil && len(all) == 0 {
				err = fmt.Errorf("%s is empty", tp)
			}
		}
	}
	if errors.Is(err, ErrLogClosed) {
		return nil
	}
	return err
}

// A log that cannot be recovered returns its error instead of unverified offsets, and the directory is
// not marked as cleanly shut down.
func TestUnrecoverableLogSaysSo(t *testing.T) {
	mem := killedLogs(t, 2)
	points := map[TopicPartition]int64{{Topic: "k", Partition: 0}: 9}
	if err := ondisk.WriteOffsetCheckpoint(mem, "/data", ondisk.RecoveryPointFile, points); err != nil {
		t.Fatal(err)
	}
	for start := range 2 {
		m := openManager(t, Config{FS: mem, Stepped: true})
		bad, _ := m.Log(TopicPartition{Topic: "k", Partition: 0})
		if known := start > 0; bad.Loaded() != known { // only known damage is checked at startup
			t.Fatalf("start %d: loaded before its first use: %t", start, bad.Loaded())
		}
		for range 2 {
			if err := bad.Load(); !errors.Is(err, ErrCorrupt) || !bad.Loaded() {
				t.Fatal(err)
			}
		}
		if _, err := bad.Read(0, 100, 5, true); !errors.Is(err, ErrStorage) {
			t.Fatal(err)
		}
		m.Step()
		if d := m.Dirs()[0]; d.RecoveredLogs != 1 || d.UnrecoveredLogs != 1 || d.Err != nil {
			t.Fatalf("%+v", d)
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// A producer retries all requests that got no response before a crash, and none is appended twice.
// This holds whether the log was recovered on first use or in the background.
func TestRecoveryKnowsTheLastBatchesOfAProducer(t *testing.T) {
	for _, background := range []bool{false, true} {
		mem := vfs.NewMem()
		m := openManager(t, Config{FS: mem, Stepped: true})
		l := create(t, m, testTP, DefaultLogConfig())
		sent := make([]AppendInfo, 5)
		for i := range sent {
			sent[i] = appendBatch(t, l, batchSpec{Records: 2, PID: 42, Seq: int32(2 * i)})
		}
		m.Step()
		killed := mem.Kill()
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
		for range 2 { // the second time after a clean stop without a use
			m = openManager(t, Config{FS: killed, Stepped: true})
			if !background {
				break
			}
			m.Step()
			if n := m.Dirs()[0].UnrecoveredLogs; n != 0 {
				t.Fatalf("%d logs are not recovered", n)
			}
			if err := m.Close(); err != nil {
				t.Fatal(err)
			}
		}
		if background {
			m = openManager(t, Config{FS: killed, Stepped: true})
		}
		l, _ = m.Log(testTP)
		for i, want := range sent {
			info, err := l.AppendAsLeader(batchSpec{Records: 2, PID: 42, Seq: int32(2 * i)}.Build(t), AppendOptions{LeaderEpoch: 7})
			if err != nil || !info.Duplicate || info.FirstOffset != want.FirstOffset {
				t.Errorf("background %v: batch %d: %+v, %v", background, i, info, err)
			}
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// A first use rebuilds a log's auxiliary files. That invalidates what background recovery wrote
// before, so no checkpoint entry may cover them. Otherwise a power loss would leave a log with no
// record of its aborted transactions.
func TestFirstUseVoidsWhatTheBackgroundWrote(t *testing.T) {
	mem := vfs.NewMem()
	m := openManager(t, Config{FS: mem, Stepped: true})
	l := create(t, m, testTP, testLogConfig())
	first := appendBatch(t, l, batchSpec{PID: 7, Txn: true}).FirstOffset
	marker := appendMarker(t, l, txnMarker(t, 7, 0, false, 1)).FirstOffset
	create(t, m, TopicPartition{Topic: "u"}, testLogConfig())
	m.Step()
	killed := mem.Kill()
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}

	fsys := &watchedFS{FS: killed}
	m = openManager(t, Config{FS: fsys, Stepped: true})
	l, _ = m.Log(testTP)
	fsys.once(vfs.OpList, "u-0", func() { // the background has gone on to the next log
		must(t, l.Load())
	})
	if m.Step(); !partlog.ViewOf(l).IsLoaded() || m.dirs[0].Checkpointed(testTP).RecoveryPoint > 0 {
		t.Fatal("the log is unused, or its recovery point has moved")
	}
	crashed := killed.Crash(0) // all that was not synced is gone
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}

	m = openManager(t, Config{FS: crashed, Stepped: true})
	l, _ = m.Log(testTP)
	txns, err := l.AbortedTxns(first, l.LogEndOffset())
	if err != nil || len(txns) != 1 || txns[0].FirstOffset != first || txns[0].LastOffset != marker || !l.MayHaveAborted(first) {
		t.Errorf("aborted: %+v, %v; a transaction from %d to %d was", txns, err, first, marker)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
}
