package replica_test

import (
	"runtime"
	"sync"
	"testing"

	. "kserver/cluster/replica"
	"kserver/cluster/replica/replicatest"

	"kserver/engine"
	"kserver/internal/testkit/heaptest"
	"kserver/protocol/recordbatch"
)

// The heap budgets of a partition and its log, in bytes.
const (
	maxCreatedBytes = 950  // never used
	maxWrittenBytes = 1800 // an idempotent producer has written a batch, and the file is open
	maxBusyBytes    = 3700 // enough batches were written to fill every cache
	maxQuietBytes   = 2100 // then nothing was written for two checkpoints
)

func TestMemoryPerPartition(t *testing.T) {
	if heaptest.Race {
		t.Skip("the heap is another one under the race detector")
	}
	const partitions, batches, batchBytes = 400, 70, 4200 // more batches than an index keeps entries unwritten
	m := replicatest.NewBroker(t)
	parts := m.Host(replicatest.NewTopic("t", testID, 32))
	appendAll := func(sequence int32) {
		b := recordbatch.NewBuilder(recordbatch.BuilderConfig{
			PartitionLeaderEpoch: -1, Producer: &recordbatch.Producer{ID: 7, BaseSequence: sequence},
		})
		b.Append(1_700_000_000_000+int64(sequence), nil, make([]byte, batchBytes))
		batch, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range parts {
			batch.SetBaseOffset(0) // the last append has set it
			if _, err := p.Append(batch, AnyEpoch, true, engine.AppendOptions{}); err != nil {
				t.Fatal(err)
			}
		}
	}
	appendAll(0) // allocates what all partitions share
	warmScheduler()
	before := heaptest.InUse()
	parts = m.Host(replicatest.NewTopic("many", [16]byte{2}, partitions))
	check := func(state string, most int64) {
		t.Helper()
		if each := (heaptest.InUse() - before) / partitions; each > most {
			t.Errorf("a partition that is %s takes %d bytes, more than %d", state, each, most)
		} else {
			t.Logf("%s: %d bytes", state, each)
		}
	}
	check("created", maxCreatedBytes)
	appendAll(0)
	check("written", maxWrittenBytes)
	for n := range int32(batches) {
		appendAll(n + 1)
	}
	check("busy", maxBusyBytes)
	for range 2 { // the second finds that nothing was appended since the first
		if err := m.Logs.Checkpoint(); err != nil {
			t.Fatal(err)
		}
	}
	check("quiet", maxQuietBytes)
	runtime.KeepAlive(m)
}

// warmScheduler leaves the runtime with idle threads and goroutines to reuse. It never frees their descriptors, so those that the
// parallel syncs of a checkpoint create would count as the partitions' memory.
func warmScheduler() {
	const syncThreads, keptPerProc = 32, 64 // a processor keeps so many ended goroutines to itself
	procs := runtime.GOMAXPROCS(0)
	goroutines := syncThreads + procs*keptPerProc
	var started, ended sync.WaitGroup
	started.Add(goroutines)
	for i := range goroutines {
		ended.Go(func() {
			if i < syncThreads+procs {
				runtime.LockOSThread()
				defer runtime.UnlockOSThread()
			}
			started.Done()
			started.Wait()
		})
	}
	ended.Wait()
}
