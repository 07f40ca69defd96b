package upload_test

import (
	"fmt"
	"testing"

	"kserver/engine"
	"kserver/engine/internal/logtest"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/vfs"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// open opens a log directory on which background work runs only in Step.
func open(t *testing.T, disk vfs.FS) *engine.LogManager {
	m, err := engine.OpenLogManager(engine.Config{
		FS: disk, Dirs: []string{"/data"}, Clock: logtest.NewManualClock(), Stepped: true, DiskReserveBytes: -1,
		ClusterID: "AAAAAAAAAAAAAAAAAAAAAA",
	})
	must(t, err)
	t.Cleanup(func() { must(t, m.Close()) })
	return m
}

func createTiered(t *testing.T, m *engine.LogManager) *partlog.Log {
	cfg := logtest.SmallConfig()
	cfg.Tiered = true
	return logtest.Create(t, m, logtest.TP, cfg)
}

// fill appends four segments with ten offsets and one leader epoch each. Producer 7 has a transaction from offset 12 that is aborted
// at offset 25.
func fill(t *testing.T, m *engine.LogManager, l *partlog.Log) {
	for offset := range int64(40) {
		b, epoch := logtest.BatchSpec{}.Build(t), int32(offset/10+1)
		switch offset {
		case 12:
			b = logtest.BatchSpec{PID: 7, Txn: true}.Build(t)
		case 25:
			b = logtest.MarkerBatch(t, 7, 0, false, 1)
		}
		b.SetBaseOffset(offset)
		b.SetPartitionLeaderEpoch(epoch)
		_, err := l.AppendAsFollower(b, epoch)
		must(t, err)
		if offset%10 == 9 {
			must(t, l.Seal())
		}
	}
	m.Step()
	l.UpdateHighWatermark(40)
}

func TestOpenSealed(t *testing.T) {
	mem := vfs.NewMem()
	m := open(t, mem)
	l := createTiered(t, m)
	fill(t, m, l)
	files, err := ondisk.ListLogFiles(mem, logtest.PathOf(l))
	must(t, err)
	for _, at := range files.Snapshots { // the state must not depend on them
		must(t, mem.Remove(partlog.SnapshotPath(logtest.PathOf(l), at)))
	}
	s, err := engine.UploadsOf(l).OpenSealed(14)
	must(t, err)
	b, err := logtest.ReadRange(s.Range)
	must(t, err)
	s.Range.Release()
	if got := fmt.Sprint(s.Base, s.End, len(logtest.Batches(t, b)), s.Epochs, s.Aborted); got != "14 20 6 [{1 0} {2 10}] [{7 12 25 26}]" {
		t.Errorf("offsets, batches, epochs and aborted transactions: %s", got)
	}
	follower := createTiered(t, open(t, vfs.NewMem()))
	must(t, follower.Unreplicated().RestartAt(s.End, 5, s.Epochs, s.Producers))
	state := fmt.Sprint(follower.LogStartOffset(), follower.LocalLogStartOffset(), follower.LogEndOffset(), partlog.ViewOf(follower).Epochs())
	if txns := follower.OpenTxns(); state != "5 20 20 [{1 5} {2 10}]" || len(txns) != 1 || txns[0].CurrentTxnStartOffset != 12 {
		t.Errorf("a follower that restarts there has %s and the transactions %+v", state, txns)
	}

	for _, spec := range []logtest.BatchSpec{{}, {PID: 8, Txn: true}} {
		_, err = l.AppendAsLeader(spec.Build(t), partlog.AppendOptions{LeaderEpoch: 4})
		must(t, err)
	}
	m.Step()
	l.UpdateHighWatermark(42)
	for _, why := range []string{"active", "past the last stable offset"} {
		if s, err := engine.UploadsOf(l).OpenSealed(40); s != nil || err != nil {
			t.Errorf("a segment that is %s: %v, %v", why, s, err)
		}
		must(t, l.Seal())
	}
}

func TestUploadedRecordsSurviveAPowerFailure(t *testing.T) {
	disk := vfs.NewMem()
	l := logtest.Create(t, open(t, disk), logtest.TP, logtest.CachedConfig())
	logtest.AppendBatch(t, l, logtest.BatchSpec{})
	must(t, l.Seal())
	l.UpdateHighWatermark(l.LogEndOffset())
	s, err := engine.UploadsOf(l).OpenSealed(0)
	must(t, err)
	s.Range.Release()
	for seed := range uint64(10) {
		if l, found := open(t, disk.Crash(seed)).Log(logtest.TP); !found || l.LogEndOffset() < s.End {
			t.Errorf("seed %d: the log lacks records that were opened for an upload", seed)
		}
	}
}
