package engine

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/pagecache"
	"kserver/protocol/recordbatch"
)

func TestLeaderEpochs(t *testing.T) {
	var c leaderEpochs
	if e, end := c.endOffset(0, -1, 10); e != -1 || end != -1 {
		t.Fatal(e, end)
	}
	c.assign(-1, 0)
	c.assign(2, 0)
	c.assign(2, 5)
	c.assign(1, 6)
	c.assign(4, 10)
	c.assign(5, 10) // epoch 4 never got a record
	c.assign(7, 20)
	if diff := cmp.Diff([]ondisk.EpochEntry{{Epoch: 2, Start: 0}, {Epoch: 5, Start: 10}, {Epoch: 7, Start: 20}}, c.entries); diff != "" {
		t.Fatal(diff)
	}
	for epoch, want := range map[int32]ondisk.EpochEntry{0: {Epoch: 0, Start: 0}, 1: {Epoch: 1, Start: 0}, 2: {Epoch: 2, Start: 10}, 3: {Epoch: 2, Start: 10}, 4: {Epoch: 2, Start: 10}, 5: {Epoch: 5, Start: 20}, 6: {Epoch: 5, Start: 20}, 7: {Epoch: 7, Start: 33}, 8: {Epoch: -1, Start: -1}, -1: {Epoch: -1, Start: -1}} {
		if e, end := c.endOffset(epoch, -1, 33); e != want.Epoch || end != want.Start {
			t.Errorf("epoch %d: %d, %d, want %+v", epoch, e, end, want)
		}
	}
	// A leader without a batch of its own knows where all epochs before its own end.
	for epoch, want := range map[int32]ondisk.EpochEntry{6: {Epoch: 5, Start: 20}, 7: {Epoch: 7, Start: 33}, 8: {Epoch: 7, Start: 33}, 9: {Epoch: 9, Start: 33}, 10: {Epoch: -1, Start: -1}} {
		if e, end := c.endOffset(epoch, 9, 33); e != want.Epoch || end != want.Start {
			t.Errorf("epoch %d, in epoch 9: %d, %d, want %+v", epoch, e, end, want)
		}
	}
	if e, end := new(leaderEpochs).endOffset(3, 9, 33); e != 3 || end != 33 {
		t.Errorf("epoch 3 of a log without batches, in epoch 9: %d, %d", e, end)
	}
	file := c.take()
	if string(file) != "0\n3\n2 0\n5 10\n7 20\n" || c.take() != nil {
		t.Fatalf("%q", file)
	}
	var again leaderEpochs
	if err := again.parse(file); err != nil || again.latest() != 7 {
		t.Fatal(err)
	}
	again.truncateFromStart(15)
	again.truncateFromEnd(20)
	if diff := cmp.Diff([]ondisk.EpochEntry{{Epoch: 5, Start: 15}}, again.entries); diff != "" {
		t.Fatal(diff)
	}
	for _, bad := range []string{"", "0\n", "1\n0\n", "0\n2\n1 1\n", "0\n1\n1\n", "0\n2\n2 1\n1 2\n", "0\n2\n1 5\n2 5\n", "0\n1\n1 -1\n", "0\n1\n1 1x\n"} {
		if err := again.parse([]byte(bad)); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}

func TestConfigValidation(t *testing.T) {
	cfg := Config{}
	cfg.EnsureDefaults()
	if err := cfg.Validate(); err == nil {
		t.Error("a configuration without directories is valid")
	}
	if got := cfg.Reserve(1 << 40); got != 1<<40/50 {
		t.Errorf("reserve of 1 TiB: %d", got)
	}
	if got := cfg.Reserve(100 << 20); got != 10<<20 {
		t.Errorf("reserve of 100 MiB: %d", got)
	}
}

func TestLogAppendTime(t *testing.T) {
	clock := newManualClock()
	m := openManager(t, Config{FS: vfs.NewMem(), Clock: clock})
	defer m.Close()
	cfg := testLogConfig()
	cfg.LogAppendTime = true
	l := create(t, m, testTP, cfg)
	clock.Advance(time.Hour)
	info := appendBatch(t, l, batchSpec{records: 3})
	b := batches(t, readAll(t, l, 0))[0]
	if now := clock.Now().UnixMilli(); info.LogAppendTime != now || b.MaxTimestamp() != now || b.TimestampType() != recordbatch.LogAppendTime {
		t.Fatalf("%+v %d", info, b.MaxTimestamp())
	}
	offset, ts, _, ok, err := l.OffsetForTimestamp(info.LogAppendTime, 3)
	if offset != 0 || ts != info.LogAppendTime || !ok || err != nil {
		t.Fatal(offset, ts, ok, err)
	}
}

func TestColdRangeIsWarmed(t *testing.T) {
	dir := t.TempDir()
	warm := pagecache.NewWarmer(pagecache.Config{})
	defer warm.Close()
	m := openManager(t, Config{Dirs: []string{dir}, Warm: warm})
	cfg := DefaultLogConfig()
	l := create(t, m, testTP, cfg)
	for range 40 {
		appendBatch(t, l, batchSpec{padBytes: 100_000})
	}
	waitDurable(t, l, 40)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	m = openManager(t, Config{Dirs: []string{dir}, Warm: warm})
	l, _ = m.Log(testTP)
	info, err := l.Read(20, 1<<20, 40, true)
	if err != nil {
		t.Fatal(err)
	}
	r := info.Range
	if err := pagecache.Drop(r.file.Fd(), 0, 1<<30); err != nil {
		t.Fatal(err)
	}
	var wakes atomic.Int32
	woken := make(chan struct{})
	if r.Ready(r.Offset(), r.Len(), func() { wakes.Add(1); close(woken) }) {
		t.Log("this file system keeps its pages")
	} else {
		r.Release() // the connection is gone; the warm-up still runs
		<-woken
		if info, err = l.Read(20, 1<<20, 40, true); err != nil {
			t.Fatal(err)
		}
		r = info.Range
	}
	if !r.Ready(r.Offset(), r.Len(), func() { t.Error("woken although ready") }) {
		t.Fatal("not ready after the warm-up")
	}
	r.Release()
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	if s := warm.Stats(); s.Warmed != uint64(wakes.Load()) || s.Commits == 0 {
		t.Fatalf("%+v", s)
	}
}

func TestReadNoWaitOnTail(t *testing.T) {
	m := openManager(t, Config{Dirs: []string{t.TempDir()}})
	defer m.Close()
	l := create(t, m, testTP, testLogConfig())
	if _, err := l.ReadNoWait(0, 100, 1, true); err != ErrWouldBlock {
		t.Fatalf("a log that was not opened: %v", err)
	}
	for i := range 30 {
		end := appendBatch(t, l, batchSpec{value: fmt.Sprint(i)}).LastOffset + 1
		info, err := l.ReadNoWait(end-1, 1<<20, end, true)
		if err != nil || info.Range == nil || info.StartOffset != end-1 {
			t.Fatalf("%+v, %v", info, err)
		}
		info.Range.Release()
	}
}
