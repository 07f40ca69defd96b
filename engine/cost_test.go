package engine

import (
	"path/filepath"
	"slices"
	"testing"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/internal/testkit/sweep"
)

// diskCost is the work of the disk for each log.
type diskCost struct{ syncs, reads, bytesRead, bytesWritten float64 }

// TestCostsPerLog counts what steady writes, a failover and restarts cost. The limits are the same for few logs and for many.
// -v prints the counts.
func TestCostsPerLog(t *testing.T) {
	const rounds, batchBytes = 40, 1000
	for _, n := range sweep.Pick([]int{500}, []int{500, 5000}) {
		mem := vfs.NewMem()
		fsys := &watchedFS{FS: mem}
		// The default of a node that may open 20,000 files. An empty directory takes none of them.
		cfg := Config{FS: fsys, Dirs: []string{"/data", "/empty"}, Stepped: true, MaxOpenFiles: 5772}
		m := openManager(t, cfg)
		m.SetCordoned(cfg.Dirs[1:])
		var logs []*Log
		for i := range int32(n) {
			logs = append(logs, create(t, m, TopicPartition{Topic: "t", Partition: i}, DefaultLogConfig()))
			appendBatch(t, logs[i], batchSpec{})
		}
		m.Step()
		must(t, m.Checkpoint())
		write := func(epoch int32) {
			batch := batchSpec{PadBytes: batchBytes, TS: dirOf(logs[0]).m.env.NowMs() + logs[0].LogEndOffset()}.Build(t)
			for some := range slices.Chunk(logs, 100) {
				for _, l := range some {
					_, err := l.AppendAsLeader(slices.Clone(batch), AppendOptions{LeaderEpoch: epoch})
					must(t, err)
				}
				m.Step()
			}
		}
		expect := func(what string, most diskCost, run func()) {
			c := measure(fsys, n, run)
			t.Logf("%s of %d logs: %+.1f", what, n, c)
			if c.syncs > most.syncs || c.reads > most.reads || c.bytesRead > most.bytesRead || c.bytesWritten > most.bytesWritten {
				t.Errorf("%s of %d logs: %+v for each, want at most %+v", what, n, c, most)
			}
		}
		// The bytes go to the segment and to the journal, whose new files are written once more.
		expect("steady writes", diskCost{rounds / 10, rounds, 1.1 * rounds * batchBytes, 5 * rounds * batchBytes}, func() {
			for range rounds {
				write(1)
			}
		})
		killed := &watchedFS{FS: mem.Kill()}
		replay := measure(killed, 1, func() { openManager(t, Config{FS: killed, Dirs: cfg.Dirs, Stepped: true}) })
		if replay.syncs > 10 || replay.bytesWritten < float64(n*batchBytes) {
			t.Errorf("the replay for %d logs costs %+v", n, replay)
		}
		expect("failover", diskCost{3.1, 1, 1.1 * batchBytes, 3 * batchBytes}, func() {
			write(2)
			must(t, m.Checkpoint())
		})
		expect("clean restart", diskCost{0.1, 25, 40_000, 500}, func() {
			must(t, m.Close())
			m = openManager(t, cfg)
			for _, l := range m.Logs() {
				must(t, l.Load())
			}
		})
		must(t, m.Close())
	}
}

// measure divides what run costs among n logs.
func measure(fsys *watchedFS, n int, run func()) diskCost {
	calls, bytes := map[vfs.Op]int{}, map[vfs.Op]int{}
	fsys.watch(func(op vfs.Op, _ string, size int) { calls[op], bytes[op] = calls[op]+1, bytes[op]+size })
	run()
	each := func(total int) float64 { return float64(total) / float64(n) }
	syncs := calls[vfs.OpSync] + calls[vfs.OpSyncDir] + calls[vfs.OpSyncAll]
	return diskCost{each(syncs), each(calls[vfs.OpRead]), each(bytes[vfs.OpRead]), each(bytes[vfs.OpWrite])}
}

// What a load reads after a clean shutdown does not depend on the size of the log, also without an idempotent producer.
func TestCleanRestartRereadsNoLog(t *testing.T) {
	fsys := &watchedFS{FS: vfs.NewMem()}
	cfg := Config{FS: fsys, Stepped: true}
	m := openManager(t, cfg)
	l := create(t, m, testTP, DefaultLogConfig())
	for i := range int64(4000) {
		appendBatch(t, l, batchSpec{PadBytes: 1000, TS: 1 + i})
	}
	must(t, m.Close())
	m = openManager(t, cfg)
	defer m.Close()
	if c := measure(fsys, 1, func() { must(t, m.Logs()[0].Load()) }); c.bytesRead > 100_000 {
		t.Errorf("the load of 4 MB costs %+v", c)
	}
}

// What recovery reads for an abort after the checkpoint does not depend on the size of the segment.
func TestRecentAbortRereadsNoSegment(t *testing.T) {
	mem := vfs.NewMem()
	m := openManager(t, Config{FS: mem, Stepped: true})
	defer m.Close()
	l := create(t, m, testTP, DefaultLogConfig())
	abortTxn(t, l, 1)
	appendBatch(t, l, batchSpec{PID: 2, Txn: true}) // open at the checkpoint
	for i := range int64(10_000) {
		appendBatch(t, l, batchSpec{PadBytes: 4000, TS: dirOf(l).m.env.NowMs() + i})
	}
	m.Step()
	must(t, m.Checkpoint())
	appendMarker(t, l, markerBatch(t, 2, 0, false, 1))
	abortTxn(t, l, 3)
	m.Step()

	fsys := &watchedFS{FS: mem.Kill()}
	again := openManager(t, Config{FS: fsys, Stepped: true})
	defer again.Close()
	c := measure(fsys, 1, func() { expectAborted(t, again.Logs()[0], 1, 2, 3) })
	if t.Logf("%+v", c); c.bytesRead > 1<<20 {
		t.Errorf("the recovery of 40 MB costs %+v", c)
	}
}

// A fetch far behind opens only the transaction indexes that exist, and notices if one of them is lost.
func TestAbortedTxnsOpenOnlyExistingIndexes(t *testing.T) {
	const segments = 2000
	fsys := &watchedFS{FS: vfs.NewMem()}
	m := openManager(t, Config{FS: fsys, Stepped: true})
	l := create(t, m, testTP, DefaultLogConfig())
	appendBatch(t, l, batchSpec{PID: 1, Txn: true})
	for range segments {
		appendBatch(t, l, batchSpec{})
		must(t, l.Seal())
	}
	appendMarker(t, l, markerBatch(t, 1, 0, false, 1))
	sums, txnIndex := filepath.Join(pathOf(l), ondisk.TxnChecksumsFile), activeSegment(l).Txns.Path()
	check := func(when string) {
		must(t, l.Load())
		opens := 0
		fsys.watch(func(op vfs.Op, _ string, _ int) {
			if op == vfs.OpOpen {
				opens++
			}
		})
		if txns, err := l.AbortedTxns(0, 1); err != nil || len(txns) != 1 || opens != 1 {
			t.Errorf("%s: %d files opened for %v, %v", when, opens, txns, err)
		}
	}
	restart := func(lost string) {
		must(t, m.Close())
		must(t, fsys.Remove(lost))
		m = openManager(t, Config{FS: fsys, Stepped: true})
		l = create(t, m, testTP, DefaultLogConfig())
	}
	check("as written")
	restart(txnIndex)
	expectAborted(t, l, 1)
	check("after a rebuild")
	restart(sums)
	check("without checksums, as Kafka leaves it")
	must(t, fsys.Remove(txnIndex))
	expectAborted(t, l, 1)
	must(t, m.Close())
}
