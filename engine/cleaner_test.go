package engine

import (
	"bytes"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/journal"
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
		appendKeyed(t, l, keyedBatch{records: []kv{{key: "name", value: "secret"}, {key: "other", value: "kept"}}})
		appendKeyed(t, l, keyedBatch{records: []kv{{key: "name", tombstone: true}, {key: "last", tombstone: true}}})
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
			appendKeyed(t, l, keyedBatch{records: []kv{{key: "k"}}, pid: 1 + pid, txn: true})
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
	appendKeyed(t, l, keyedBatch{records: []kv{{key: "name", tombstone: true}, {key: "o", value: "v"}}})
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
		appendKeyed(t, l, keyedBatch{records: []kv{{key: fmt.Sprint(i), tombstone: i == 0}}})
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

func TestErasedRecordsLeaveTheJournal(t *testing.T) {
	mem, now, cfg := vfs.NewMem(), newManualClock(), journalConfig(nil)
	cfg.FS, cfg.Clock = mem, now
	m, _ := journaledLogsOf(t, cfg, 2, 2)
	defer m.Close()
	topic := compactedConfig()
	topic.MaxCompactionLagMs = 1000
	l := create(t, m, testTP, topic)
	journaled := func() bool {
		m.Step()
		files, _ := mem.List("/data/" + journal.DirName)
		return slices.ContainsFunc(files, func(f vfs.Entry) bool {
			b, _ := vfs.ReadFile(mem, "/data/"+journal.DirName+"/"+f.Name, 1<<20)
			return bytes.Contains(b, []byte("secret"))
		})
	}
	const renewalInterval = time.Hour
	for _, wait := range []time.Duration{0, renewalInterval} {
		for _, value := range []string{"first", "secret", "last"} {
			appendKeyed(t, l, one("k", value))
			m.Step()
		}
		if settle(t, l); !journaled() {
			t.Fatal("the record is not in the journal")
		}
		now.Advance(time.Minute)
		if compactNow(t, m); wait > 0 && !journaled() {
			t.Error("the journal is renewed twice in a minute")
		}
		if now.Advance(wait); journaled() {
			t.Errorf("the record is still in the journal after %v", wait)
		}
	}
}

// Rounds go on using the journal while it is renewed: a sync for each of their logs would take seconds.
func TestRenewalKeepsTheJournalInUse(t *testing.T) {
	fsys := &watchedFS{FS: vfs.NewMem()}
	m, logs := manyJournaledLogs(t, fsys, 100, 1)
	c := m.dirs[0].Committer
	before := c.Stats().Files
	round := func() {
		for _, l := range logs[:50] {
			appendBatch(t, l, batchSpec{})
		}
		c.Turn()
	}
	fsys.once(vfs.OpSync, "j-99/"+ondisk.OffsetFileName(0)+".log", round)
	c.Renew()
	m.Step()
	if round(); logs[0].DurableEndOffset() != 4 || c.Stats().Files != before+2 {
		t.Errorf("durable up to %d, after %d syncs in two rounds", logs[0].DurableEndOffset(), c.Stats().Files-before)
	}
}
