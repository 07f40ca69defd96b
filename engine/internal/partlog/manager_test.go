// The tests of this package open their logs through the engine, which restarts and recovers them.

package partlog_test

import (
	"runtime/debug"
	"testing"

	"go.uber.org/goleak"

	. "kserver/engine"
	"kserver/engine/internal/logtest"
	"kserver/engine/vfs"
)

// Short names for what package logtest shares.
type (
	batchSpec   = logtest.BatchSpec
	keyedBatch  = logtest.KeyedBatch
	kv          = logtest.KV
	manualClock = logtest.ManualClock
)

var (
	abortTxn        = logtest.AbortTxn
	activeSegment   = logtest.ActiveSegment
	appendBatch     = logtest.AppendBatch
	appendKeyed     = logtest.AppendKeyed
	appendMarker    = logtest.AppendMarker
	batches         = logtest.Batches
	compactedConfig = logtest.CompactedConfig
	compactNow      = logtest.CompactNow
	create          = logtest.Create
	dump            = logtest.Dump
	expectAborted   = logtest.ExpectAborted
	flipBits        = logtest.FlipBits
	homeOf          = logtest.HomeOf
	markerBatch     = logtest.MarkerBatch
	namesWith       = logtest.NamesWith
	newManualClock  = logtest.NewManualClock
	one             = logtest.One
	pathOf          = logtest.PathOf
	readAll         = logtest.ReadAll
	readFirst       = logtest.ReadFirst
	readRange       = logtest.ReadRange
	rollNow         = logtest.RollNow
	runFor          = logtest.RunFor
	seeds           = logtest.Seeds
	segmentPath     = logtest.SegmentPath
	segmentsOf      = logtest.SegmentsOf
	settle          = logtest.Settle
	testLogConfig   = logtest.SmallConfig
	testTID         = logtest.TopicID
	testTP          = logtest.TP
	txnMarker       = logtest.TxnMarker
	waitDurable     = logtest.WaitDurable
	whileLocked     = logtest.WhileLocked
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

// faultLog is a log on a memory file system that can be made to fail.
func faultLog(t *testing.T) (*vfs.Mem, *vfs.Fault, *LogManager, *Log) {
	t.Helper()
	mem := vfs.NewMem()
	fault := vfs.NewFault(mem)
	m := openManager(t, Config{FS: fault})
	return mem, fault, m, create(t, m, testTP, testLogConfig())
}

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
