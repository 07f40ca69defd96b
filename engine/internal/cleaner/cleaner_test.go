package cleaner_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	. "kserver/engine"
	"kserver/engine/internal/partlog"
	"kserver/engine/vfs"
)

// A cleaner thread would make simulations differ from run to run. synctest fails if a goroutine is left.
func TestSteppedManagerStartsNoCleanerThread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := openManager(t, Config{FS: vfs.NewMem(), Stepped: true})
		must(t, m.SetCleanerConfig(CleanerConfig{Threads: 2}))
	})
}

// Without further records, max.compaction.lag.ms erases a value, and later its key. Then the cleaner leaves the log alone. The last
// tombstone stays until a record follows, so that the log does not end in an empty batch.
func TestMaxLagErasesFromAnIdleLog(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		mem, now, cfg := vfs.NewMem(), newManualClock(), compactedConfig()
		mem.SetClock(now.Now)
		cfg.MinCleanableRatio, cfg.MaxCompactionLagMs = 1, time.Hour.Milliseconds()
		m := openManager(t, Config{FS: mem, Clock: now, Stepped: true})
		l := create(t, m, testTP, cfg)
		appendKeyed(t, l, keyedBatch{Records: []kv{{Key: "name", Value: "secret"}, {Key: "other", Value: "kept"}}})
		appendKeyed(t, l, keyedBatch{Records: []kv{{Key: "name", Tombstone: true}, {Key: "last", Tombstone: true}}})
		settle(t, l)
		expect := func(hours int, gone, kept string) {
			t.Helper()
			if restarts {
				must(t, m.Close())
				m = openManager(t, Config{FS: mem, Clock: now, Stepped: true})
				l = create(t, m, testTP, cfg)
			}
			for range hours {
				now.Advance(time.Hour)
				compactNow(t, m)
			}
			if all := string(readAll(t, l, 0)); strings.Contains(all, gone) || !strings.Contains(all, kept) {
				t.Errorf("restarts %v: want %q without %q in\n%s", restarts, kept, gone, dump(t, l))
			}
		}
		expect(2, "secret", "name")
		expect(100, "name", "last")
		if n := m.CleanerStats().Cleanings; n != 2 {
			t.Errorf("restarts %v: %d compactions", restarts, n)
		}
		appendKeyed(t, l, one("next", "value"))
		settle(t, l)
		expect(2, "last", "kept")
		must(t, m.Close())
	}
}

// The checksum of a transaction index must not outlive its segment.
func TestReplacedSegmentsLeaveNoChecksum(t *testing.T) {
	for name, replace := range map[string]func(*LogManager, *Log) error{
		"merge":      func(m *LogManager, _ *Log) error { return m.RunCompaction() },
		"truncation": func(_ *LogManager, l *Log) error { return l.TruncateTo(0) },
		"restart":    func(_ *LogManager, l *Log) error { return l.TruncateFullyAndStartAt(0) },
	} {
		mem := vfs.NewMem()
		m := openManager(t, Config{FS: mem, Stepped: true})
		l := create(t, m, testTP, compactedConfig())
		for pid := range int64(2) {
			appendKeyed(t, l, keyedBatch{Records: []kv{{Key: "k"}}, PID: 1 + pid, Txn: true})
			appendMarker(t, l, txnMarker(t, 1+pid, 0, false, 1))
			rollNow(t, l)
		}
		must(t, m.Checkpoint())
		for i := range 3 { // a marker leaves the index when no batch of its transaction is left
			partlog.ControlOf(l).ExpireProducers(math.MaxInt64)
			must(t, replace(m, l))
			appendKeyed(t, l, one(fmt.Sprint(i), strings.Repeat("v", 200)))
			rollNow(t, l)
		}
		must(t, m.Close())
		var logged bytes.Buffer
		m = openManager(t, Config{FS: mem, Stepped: true, Logger: slog.New(slog.NewTextHandler(&logged, nil))})
		if _, err := m.Logs()[0].AbortedTxns(0, 100); err != nil || strings.Contains(logged.String(), "damaged") {
			t.Errorf("%s: %v: %s", name, err, &logged)
		}
		must(t, m.Close())
	}
}

func TestRestartsDoNotPostponeErasure(t *testing.T) {
	mem, now, cfg := vfs.NewMem(), newManualClock(), compactedConfig()
	mem.SetClock(now.Now)
	cfg.MinCleanableRatio, cfg.MaxCompactionLagMs = 1, 8*24*time.Hour.Milliseconds()
	m := openManager(t, Config{FS: mem, Clock: now, Stepped: true})
	l := create(t, m, testTP, cfg)
	appendKeyed(t, l, keyedBatch{Records: []kv{{Key: "name", Tombstone: true}, {Key: "o", Value: "v"}}})
	settle(t, l)
	for day := range 365 {
		if day%7 == 6 {
			must(t, m.Close())
			m = openManager(t, Config{FS: mem, Clock: now, Stepped: true})
			l = create(t, m, testTP, cfg)
		}
		now.Advance(24 * time.Hour)
		compactNow(t, m)
	}
	if strings.Contains(string(readAll(t, l, 0)), "name") {
		t.Error("after a year:", dump(t, l))
	}
}

type lagging struct{ durableFuncs }

func (lagging) FullyReplicated() bool { return false }

func TestHeldTombstonesAreNotRescanned(t *testing.T) {
	now, cfg := newManualClock(), compactedConfig()
	cfg.MaxCompactionLagMs, cfg.DeleteRetentionMs = 1000, 1000
	m := openManager(t, Config{FS: vfs.NewMem(), Clock: now, Stepped: true})
	l := create(t, m, testTP, cfg)
	l.SetDurableListener(lagging{})
	for i := range 50 {
		appendKeyed(t, l, keyedBatch{Records: []kv{{Key: fmt.Sprint(i), Tombstone: i == 0}}})
	}
	rollNow(t, l)
	for range 240 {
		now.Advance(15001 * time.Millisecond)
		compactNow(t, m)
	}
	if s := m.CleanerStats(); s.Cleanings > 3 {
		t.Errorf("size %d: %+v", l.Size(), s)
	}
}
