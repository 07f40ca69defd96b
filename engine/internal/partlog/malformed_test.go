package partlog_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	. "kserver/engine"
	"kserver/engine/inspect"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
	"kserver/protocol/recordbatch/recordbatchtest"
)

const testNow = 1_700_000_000_000 // the time of a new manualClock

func headerOnlyConfig() LogConfig {
	cfg := compactedConfig()
	cfg.Compact, cfg.HeaderOnly = false, true
	cfg.SegmentBytes, cfg.IndexIntervalBytes = 1<<20, 1
	return cfg
}

func appendRaw(t testing.TB, l *Log, b recordbatch.Batch) AppendInfo {
	t.Helper()
	info, err := l.AppendAsLeader(b, AppendOptions{LeaderEpoch: 1})
	if err != nil {
		t.Fatal(err)
	}
	return info
}

func turnCompacted(l *Log) {
	cfg := l.Config()
	cfg.Compact = true
	l.SetConfig(cfg)
}

func timed(key, value string, ms int64) keyedBatch {
	return keyedBatch{Records: []kv{{Key: key, Value: value, TS: ms}}}
}

func wantOffsetAt(t *testing.T, l *Log, ms, want int64) {
	t.Helper()
	if got, _, _, ok, err := l.OffsetForTimestamp(ms, l.LogEndOffset()); got != want || !ok || err != nil {
		t.Errorf("time %+d: offset %d, %v, want %d", ms-testNow, got, err, want)
	}
}

// TestMalformedBatchHarmsNoReader stores a batch between valid ones, and runs everything that reads a log.
func TestMalformedBatchHarmsNoReader(t *testing.T) {
	for _, bad := range recordbatchtest.Malformed(testNow) {
		t.Run(bad.Name, func(t *testing.T) {
			mem := vfs.NewMem()
			m, l := compactedLog(t, mem, newManualClock(), headerOnlyConfig())
			defer m.Close()
			appendKeyed(t, l, timed("other", "old", testNow-20))
			appendKeyed(t, l, timed(recordbatchtest.Key, "good", testNow-10))
			at := appendRaw(t, l, bad.Batch)
			settle(t, l)
			if got, ms, _, _, err := l.MaxTimestampOffset(l.LogEndOffset()); got != at.FirstOffset || ms != testNow || err != nil {
				t.Errorf("max timestamp %d at offset %d, %v", ms, got, err)
			}
			appendKeyed(t, l, timed("other", "new", testNow+10))
			settle(t, l)
			stored := readAll(t, l, 0)

			follower := create(t, m, TopicPartition{Topic: "follower"}, testLogConfig())
			if _, err := follower.AppendAsFollower(stored, 1); err != nil || !bytes.Equal(readAll(t, follower, 0), stored) {
				t.Errorf("the follower differs: %v", err)
			}
			if d, err := inspect.LogDir(mem, "/data", inspect.Options{Verify: true}); err != nil || d.Damaged() {
				t.Errorf("inspection: %+v, %v", d, err)
			}

			var logged strings.Builder
			logger := slog.New(slog.NewTextHandler(&logged, nil))
			m = openManager(t, Config{FS: mem.Crash(1), Logger: logger, Cleaner: CleanerConfig{Disabled: true}})
			l = create(t, m, testTP, headerOnlyConfig())
			if !bytes.Equal(readAll(t, l, 0), stored) {
				t.Fatal("recovery changed the log")
			}
			wantOffsetAt(t, l, testNow-10, 1)
			wantOffsetAt(t, l, testNow, at.FirstOffset)
			wantOffsetAt(t, l, testNow+1, at.LastOffset+1)

			turnCompacted(l)
			want := stored[len(batches(t, stored)[0]):]
			for round := range 2 { // in the dirty part of the log, then in the clean part
				rollNow(t, l)
				compactNow(t, m)
				if !bytes.HasPrefix(readAll(t, l, 0), want) {
					t.Fatalf("compaction %d did not remove exactly the first record", round)
				}
				appendKeyed(t, l, one("later", "x"))
			}
			m.RunScrub()
			if s := m.CleanerStats(); s.Cleanings != 2 || s.Failed != 0 || len(m.Damaged()) != 0 || homeOf(l).Offline() != nil {
				t.Errorf("%+v, damaged %v", s, m.Damaged())
			}
			if err := m.Close(); err != nil {
				t.Fatal(err)
			}
			if n := strings.Count(logged.String(), "records are malformed"); n != 2 {
				t.Errorf("%d warnings:\n%s", n, &logged)
			}
		})
	}
}

// The time index, lookups and retention go by the timestamps in the headers, also after compaction.
func TestFalseTimestamps(t *testing.T) {
	m, l := compactedLog(t, vfs.NewMem(), newManualClock(), headerOnlyConfig())
	defer m.Close()
	appendRaw(t, l, recordbatchtest.WithTimestamp(testNow, 2*testNow, nil))
	future := keyedBatch{Codec: recordbatch.CodecLZ4, Records: []kv{{Key: "a"}, {Key: "b", TS: 2 * testNow}}}.Build(t)
	future.SetMaxTimestamp(testNow)
	appendRaw(t, l, future)
	appendKeyed(t, l, timed("a", "x", testNow+10))
	appendRaw(t, l, recordbatchtest.WithTimestamp(testNow+20, 1, []byte("c")))
	check := func() {
		t.Helper()
		wantOffsetAt(t, l, testNow+1, 3)
		wantOffsetAt(t, l, testNow+11, 4)
		if got, ms, _, _, err := l.MaxTimestampOffset(l.LogEndOffset()); got != 4 || ms != testNow+20 || err != nil {
			t.Errorf("max timestamp %d at offset %d, %v", ms, got, err)
		}
	}
	check()
	turnCompacted(l)
	rollNow(t, l)
	compactNow(t, m)
	check()
	if got, want := dump(t, l), "1-2 2:b=\n3-3 3:a=x\n4-4 4:c=bad\n"; got != want || m.CleanerStats().InvalidRecords != 1 {
		t.Fatalf("got\n%swant\n%s", got, want)
	}
}
