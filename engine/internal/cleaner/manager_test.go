// The tests of this package open their logs through the engine, which restarts and recovers them.

package cleaner_test

import (
	"errors"
	"runtime/debug"
	"testing"

	"go.uber.org/goleak"

	. "kserver/engine"
	"kserver/engine/internal/logtest"
	"kserver/engine/vfs"
)

// Short names for what package logtest shares.
type (
	durableFuncs = logtest.DurableFuncs
	keyedBatch   = logtest.KeyedBatch
	kv           = logtest.KV
	manualClock  = logtest.ManualClock
)

var (
	appendKeyed     = logtest.AppendKeyed
	appendMarker    = logtest.AppendMarker
	batches         = logtest.Batches
	compactedConfig = logtest.CompactedConfig
	compactNow      = logtest.CompactNow
	create          = logtest.Create
	dump            = logtest.Dump
	homeOf          = logtest.HomeOf
	newManualClock  = logtest.NewManualClock
	one             = logtest.One
	readAll         = logtest.ReadAll
	readFirst       = logtest.ReadFirst
	readRange       = logtest.ReadRange
	rollNow         = logtest.RollNow
	segmentsOf      = logtest.SegmentsOf
	settle          = logtest.Settle
	stride          = logtest.Stride
	testTID         = logtest.TopicID
	testTP          = logtest.TP
	tryReadAll      = logtest.TryReadAll
	txnMarker       = logtest.TxnMarker
	waitDurable     = logtest.WaitDurable
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the crash tests make much garbage on a small heap
	goleak.VerifyTestMain(m)
}

// compactedLog opens a manager with one compacted log and no threads.
func compactedLog(t testing.TB, fs vfs.FS, clock *manualClock, cfg LogConfig) (*LogManager, *Log) {
	t.Helper()
	m := openManager(t, Config{FS: fs, Clock: clock, Cleaner: CleanerConfig{Disabled: true}})
	return m, create(t, m, testTP, cfg)
}

// errStopped ends a workload at its crash.
var errStopped = errors.New("stopped by the crash")

func openManager(t testing.TB, cfg Config) *LogManager {
	t.Helper()
	m, err := tryOpen(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func tryOpen(cfg Config) (*LogManager, error) {
	if cfg.Dirs == nil {
		cfg.Dirs = []string{"/data"}
	}
	if cfg.Clock == nil {
		cfg.Clock = newManualClock()
	}
	if cfg.DiskReserveBytes == 0 {
		cfg.DiskReserveBytes = -1
	}
	cfg.ClusterID = "AAAAAAAAAAAAAAAAAAAAAA"
	return OpenLogManager(cfg)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
