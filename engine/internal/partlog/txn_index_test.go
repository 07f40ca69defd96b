package partlog_test

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"syscall"
	"testing"

	. "kserver/engine"
	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// Kafka appends to a transaction index without updating its checksum, so entries below the recovery point may have none.
func TestEntriesAfterAStaleChecksum(t *testing.T) {
	for _, crash := range []bool{false, true} {
		t.Run(fmt.Sprint("crash=", crash), func(t *testing.T) {
			mem := vfs.NewMem()
			m := openManager(t, Config{FS: mem, Stepped: true})
			l := create(t, m, testTP, DefaultLogConfig())
			abortTxn(t, l, 1)
			m.Step()
			must(t, m.Checkpoint())
			sums, txnIndex := filepath.Join(pathOf(l), ondisk.TxnChecksumsFile), activeSegment(l).Txns.Path()
			stale, err := vfs.ReadFile(mem, sums, 1<<20)
			must(t, err)
			abortTxn(t, l, 2)
			must(t, m.Close())
			must(t, vfs.WriteFile(mem, sums, stale))

			m = openManager(t, Config{FS: mem, Stepped: true})
			defer m.Close()
			l = create(t, m, testTP, DefaultLogConfig())
			abortTxn(t, l, 3)
			m.Step()
			if crash {
				killed := mem.Kill()
				b, err := vfs.ReadFile(killed, txnIndex, 1<<20)
				must(t, err)
				b[index.TxnEntryBytes+9] ^= 8 // the producer id of the second entry
				must(t, vfs.WriteFile(killed, txnIndex, b))
				again := openManager(t, Config{FS: killed, Stepped: true})
				defer again.Close()
				l = again.Logs()[0]
			}
			expectAborted(t, l, 1, 2, 3)
		})
	}
}

// A full disk may take a part of an entry. The retry replaces that part.
func TestPartialWriteOfATransactionIndex(t *testing.T) {
	fault := vfs.NewFault(vfs.NewMem())
	m := openManager(t, Config{FS: fault, Stepped: true})
	defer m.Close()
	l := create(t, m, testTP, DefaultLogConfig())
	abortTxn(t, l, 1)
	txns := &activeSegment(l).Txns
	fault.AddRule(vfs.Rule{Op: vfs.OpWrite, Err: syscall.ENOSPC, Bytes: 20})
	must(t, txns.Append(index.AbortedTxn{ProducerID: 2, FirstOffset: 2, LastOffset: 3}))
	fault.ClearRules()
	must(t, txns.Append(index.AbortedTxn{ProducerID: 3, FirstOffset: 4, LastOffset: 5}))
	if entries, err := txns.Entries(); len(entries) != 3 || err != nil {
		t.Errorf("%v, %v", entries, err)
	}
}

// openTxnLog opens the test partition on a file system.
func openTxnLog(t *testing.T, fsys vfs.FS) (*LogManager, *Log) {
	t.Helper()
	m := openManager(t, Config{FS: fsys, Stepped: true})
	l := create(t, m, testTP, DefaultLogConfig())
	must(t, l.Load())
	return m, l
}

// expectAbortsOfMarkers checks the transaction indexes against the markers in the log.
func expectAbortsOfMarkers(t *testing.T, l *Log) {
	t.Helper()
	var want []int64
	for _, b := range batches(t, readAll(t, l, 0)) {
		if marker, ok := b.TxnMarker(); ok && !marker.Commit {
			want = append(want, b.ProducerID())
		}
	}
	expectAborted(t, l, want...)
}

// Rolls, checkpoints and truncations are interrupted by kills and power losses, several times for each log.
func TestAbortsSurviveCrashes(t *testing.T) {
	t.Parallel()
	for _, seed := range seeds(t, 200) {
		random, mem, pid := rand.New(rand.NewPCG(seed, 0)), vfs.NewMem(), int64(0)
		for range 5 {
			m, l := openTxnLog(t, mem)
			if expectAbortsOfMarkers(t, l); t.Failed() {
				t.Fatalf("KSERVER_CRASH_SEED=%d", seed)
			}
			for range random.IntN(30) {
				switch pid++; random.IntN(10) {
				case 0:
					must(t, l.Seal())
				case 1:
					must(t, m.Checkpoint())
				case 2:
					must(t, l.TruncateTo(max(0, l.LogEndOffset()-random.Int64N(6))))
				case 3, 4:
					m.Step()
				default:
					abortTxn(t, l, pid)
				}
			}
			if mem = mem.Kill(); random.IntN(3) > 0 {
				mem = mem.Crash(random.Uint64())
			}
			must(t, m.Close())
		}
	}
}

// A truncation is killed after each operation. The follower then gets other records, in a segment with the same base offset.
func TestTruncatedAbortsDoNotReturn(t *testing.T) {
	for n, done := 0, false; !done; n++ {
		mem := vfs.NewMem()
		fault := vfs.NewFault(mem)
		m, l := openTxnLog(t, fault)
		abortTxn(t, l, 1)
		must(t, l.Seal())
		abortTxn(t, l, 2)
		m.Step()
		must(t, m.Checkpoint())
		fault.CrashAfter(n)
		done = l.TruncateTo(2) == nil
		mem = mem.Kill()
		_ = m.Close() // its disk may have crashed

		m, l = openTxnLog(t, mem)
		must(t, l.TruncateTo(2))
		must(t, l.Seal())
		appendBatch(t, l, batchSpec{PID: 2, Txn: true})
		appendMarker(t, l, markerBatch(t, 2, 0, true, 1))
		must(t, m.Close())
		m, l = openTxnLog(t, mem)
		expectAborted(t, l, 1)
		must(t, m.Close())
	}
}

// An index without a checksum, as Kafka leaves it, is damaged. Its rebuild is interrupted by a power loss after each operation.
func TestRebuildOfAnIndexIsAtomic(t *testing.T) {
	for n, done := 0, false; !done; n++ {
		mem := vfs.NewMem()
		m, l := openTxnLog(t, mem)
		abortTxn(t, l, 1)
		dir, path := pathOf(l), activeSegment(l).Txns.Path()
		must(t, m.Close())
		must(t, mem.Remove(filepath.Join(dir, ondisk.TxnChecksumsFile)))
		must(t, vfs.ReplaceFileDurably(mem, dir, path, []byte{0}))

		fault := vfs.NewFault(mem)
		m, l = openTxnLog(t, fault)
		fault.CrashAfter(n)
		_, err := l.AbortedTxns(0, 2)
		done, mem = err == nil, mem.Crash(uint64(n))
		_ = m.Close() // its disk may have crashed

		m, l = openTxnLog(t, mem)
		expectAborted(t, l, 1)
		must(t, m.Close())
	}
}

// An index without a checksum disappears, and the next abort must not hide that.
func TestAbortAfterALostIndex(t *testing.T) {
	mem := vfs.NewMem()
	m, l := openTxnLog(t, mem)
	abortTxn(t, l, 1)
	must(t, m.Close())
	must(t, mem.Remove(filepath.Join(pathOf(l), ondisk.TxnChecksumsFile)))
	m, l = openTxnLog(t, mem)
	defer m.Close()
	must(t, mem.Remove(activeSegment(l).Txns.Path()))
	abortTxn(t, l, 2)
	expectAborted(t, l, 1, 2)
}

// Kafka leaves empty indexes, and must be able to read what is appended to them.
func TestAbortAfterAnEmptyIndex(t *testing.T) {
	mem := vfs.NewMem()
	m, l := openTxnLog(t, mem)
	appendBatch(t, l, batchSpec{})
	path := activeSegment(l).Txns.Path()
	must(t, m.Close())
	must(t, vfs.WriteFile(mem, path, nil))
	m, l = openTxnLog(t, mem)
	abortTxn(t, l, 1)
	must(t, m.Close())
	if info, err := mem.Stat(path); err != nil || info.Size != index.TxnEntryBytes {
		t.Errorf("%+v, %v", info, err)
	}
}

// On a full disk a rebuilt index is served from memory, and stored later.
func TestRebuildOnAFullDisk(t *testing.T) {
	fault := vfs.NewFault(vfs.NewMem())
	m, l := openTxnLog(t, fault)
	defer m.Close()
	abortTxn(t, l, 1)
	path := activeSegment(l).Txns.Path()
	must(t, vfs.WriteFile(fault, path, []byte{0}))
	fault.AddRule(vfs.Rule{Op: vfs.OpWrite, Glob: "*.txnindex*", Err: syscall.ENOSPC})
	expectAborted(t, l, 1)
	abortTxn(t, l, 2)
	expectAborted(t, l, 1, 2)
	fault.ClearRules()
	m.Step()
	must(t, m.Checkpoint())
	if info, err := fault.Stat(path); err != nil || info.Size != 2*index.TxnEntryBytes {
		t.Errorf("%+v, %v", info, err)
	}
}
