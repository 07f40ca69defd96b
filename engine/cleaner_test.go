package engine

import (
	"bytes"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"testing"
	"time"

	"kserver/engine/vfs"
)

// A cleaner thread would make simulations differ from run to run.
func TestSteppedManagerStartsNoCleanerThread(t *testing.T) {
	m := openManager(t, Config{FS: vfs.NewMem(), Stepped: true})
	if err := m.SetCleanerConfig(CleanerConfig{Threads: 2}); err != nil {
		t.Fatal(err)
	}
	if n := len(m.cleaner.wakers); n > 0 {
		t.Errorf("%d threads run", n)
	}
}

// Without further records, max.compaction.lag.ms erases a value, and later its key. Then the cleaner leaves the log alone.
func TestMaxLagErasesFromAnIdleLog(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		mem, now, cfg := vfs.NewMem(), newManualClock(), compactedConfig()
		mem.SetClock(now.Now)
		cfg.MinCleanableRatio, cfg.MaxCompactionLagMs = 1, time.Hour.Milliseconds()
		m := openManager(t, Config{FS: mem, Clock: now, Stepped: true})
		l := create(t, m, testTP, cfg)
		appendKeyed(t, l, keyedBatch{records: []kv{{key: "name", value: "secret"}, {key: "other", value: "kept"}}})
		appendKeyed(t, l, keyedBatch{records: []kv{{key: "name", tombstone: true}}})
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
		expect(100, "name", "kept")
		if n := m.CleanerStats().Cleanings; n != 2 {
			t.Errorf("restarts %v: %d compactions", restarts, n)
		}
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
			appendKeyed(t, l, keyedBatch{records: []kv{{key: "k"}}, pid: 1 + pid, txn: true})
			appendMarker(t, l, txnMarker(t, 1+pid, 0, false, 1))
			rollNow(t, l)
		}
		must(t, m.Checkpoint())
		for i := range 3 { // a marker leaves the index when no batch of its transaction is left
			l.expireProducers(math.MaxInt64)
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
