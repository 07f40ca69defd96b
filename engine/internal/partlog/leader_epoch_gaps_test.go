package partlog_test

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	. "kserver/engine"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/vfs"
)

// restartOn opens the test's log on a disk.
func restartOn(t *testing.T, disk vfs.FS) *Log {
	t.Helper()
	m := openManager(t, Config{FS: disk, Stepped: true})
	t.Cleanup(func() { _ = m.Close() })
	l, _ := m.Log(testTP)
	return l
}

// TestEpochStartsBeforeGap: offsets that compaction has removed between two epochs belong to the later epoch.
func TestEpochStartsBeforeGap(t *testing.T) {
	mem := vfs.NewMem()
	m := openManager(t, Config{FS: mem, Stepped: true})
	l := create(t, m, testTP, compactedConfig())
	var fetched []byte
	for epoch, offset := range []int64{0, 5, 9} {
		b := one("key", "value").Build(t)
		b.SetBaseOffset(offset)
		b.SetPartitionLeaderEpoch(int32(epoch))
		fetched = append(fetched, b...)
	}
	_, err := l.AppendAsFollower(fetched, 2)
	must(t, err)
	m.Step()
	check := func(when string, l *Log) {
		t.Helper()
		for epoch, want := range []int64{1, 6, 10} {
			if _, end := l.EndOffsetForEpoch(int32(epoch), -1); end != want {
				t.Errorf("%s: epoch %d ends at %d, want %d", when, epoch, end, want)
			}
		}
	}
	check("after the append", l)
	check("after a crash", restartOn(t, mem.Kill()))
	must(t, m.Close())
	check("after a shutdown", restartOn(t, mem.Kill()))
	must(t, mem.Remove(filepath.Join(pathOf(l), ondisk.LeaderEpochFile)))
	check("without the file", restartOn(t, mem))
}

// TestCopyOfCompactedLogHasItsEpochs: a new replica finds the exact epochs, also those of which no record is left.
func TestCopyOfCompactedLogHasItsEpochs(t *testing.T) {
	m := openManager(t, Config{FS: vfs.NewMem(), Stepped: true})
	defer m.Close()
	leader := create(t, m, testTP, compactedConfig())
	for i := range int32(9) {
		_, err := leader.AppendAsLeader(one("key", "value").Build(t), AppendOptions{LeaderEpoch: i / 3})
		must(t, err)
		m.Step()
	}
	must(t, leader.Seal())
	leader.UpdateHighWatermark(9)
	must(t, m.RunCompaction())
	fetched := readAll(t, leader, 0)
	follower := create(t, m, TopicPartition{Topic: "copy"}, compactedConfig())
	_, err := follower.AppendAsFollower(fetched, 2)
	must(t, err)
	got, want := partlog.ViewOf(follower).Epochs(), partlog.ViewOf(leader).Epochs()
	if !slices.Equal(got, want) || len(batches(t, fetched)) != 3 {
		t.Errorf("%d batches have the epochs %v, want %v", len(batches(t, fetched)), got, want)
	}
}

// TestEpochOfEmptyLog: a log whose records have all expired keeps its last epoch. A fully truncated log has none.
func TestEpochOfEmptyLog(t *testing.T) {
	mem, now, cfg := vfs.NewMem(), newManualClock(), testLogConfig()
	cfg.RetentionMs = 1000
	m := openManager(t, Config{FS: mem, Stepped: true, Clock: now})
	l := create(t, m, testTP, cfg)
	for _, epoch := range []int32{3, 5} {
		must(t, m.Checkpoint())
		_, err := l.AppendAsLeader(batchSpec{Records: 2, TS: now.Now().UnixMilli()}.Build(t), AppendOptions{LeaderEpoch: epoch})
		must(t, err)
		m.Step()
	}
	l.UpdateHighWatermark(4)
	now.Advance(2 * time.Second)
	must(t, m.RunRetention())
	check := func(when string, l *Log, wantEnd int64, want int32) {
		t.Helper()
		end, epoch, err := l.Tail()
		if err != nil || end != wantEnd || epoch != want || l.LatestEpoch() != want || l.LogStartOffset() != end {
			t.Errorf("%s: offsets %d to %d, epoch %d, once loaded %d: %v", when, l.LogStartOffset(), end, epoch, l.LatestEpoch(), err)
		}
	}
	check("after retention", l, 4, 5)
	check("after a crash", restartOn(t, mem.Kill()), 4, 5)
	must(t, m.Close())
	l = restartOn(t, mem)
	check("after a shutdown", l, 4, 5)
	must(t, l.TruncateFullyAndStartAt(100))
	check("after a full truncation and a crash", restartOn(t, mem.Crash(1)), 100, -1)
}
