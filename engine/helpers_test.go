package engine

import (
	"encoding/binary"
	"hash/crc32"
	"testing"

	"kserver/engine/index"
	"kserver/engine/internal/logtest"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/journal"
	"kserver/engine/vfs"
)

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

// sealJournalHeader sets the checksum of the header and table of the frame at the start of b.
func sealJournalHeader(b []byte) {
	if len(b) < journal.HeaderBytes {
		return
	}
	table := int64(binary.BigEndian.Uint32(b[44:]))
	if journal.HeaderBytes+table > int64(len(b)) {
		return
	}
	crc := crc32.Update(0, ondisk.Castagnoli, b[:56])
	binary.BigEndian.PutUint32(b[56:], crc32.Update(crc, ondisk.Castagnoli, b[journal.HeaderBytes:journal.HeaderBytes+table]))
}

func indexEntries(t testing.TB, s *segment.Segment) int {
	t.Helper()
	bytes, _, err := s.IndexBytes()
	must(t, err)
	return int(bytes / index.OffsetEntryBytes)
}

// compactedLog opens a manager with one compacted log and no threads.
func compactedLog(t testing.TB, fs vfs.FS, clock *manualClock, cfg LogConfig) (*LogManager, *Log) {
	t.Helper()
	m := openManager(t, Config{FS: fs, Clock: clock, Cleaner: CleanerConfig{Disabled: true}})
	return m, create(t, m, testTP, cfg)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Short names for what package logtest shares.
type (
	batchSpec    = logtest.BatchSpec
	durableFuncs = logtest.DurableFuncs
	keyedBatch   = logtest.KeyedBatch
	kv           = logtest.KV
	manualClock  = logtest.ManualClock
)

var (
	abortTxn        = logtest.AbortTxn
	activeSegment   = logtest.ActiveSegment
	appendBatch     = logtest.AppendBatch
	appendKeyed     = logtest.AppendKeyed
	appendMarker    = logtest.AppendMarker
	batches         = logtest.Batches
	cachedConfig    = logtest.CachedConfig
	compactedConfig = logtest.CompactedConfig
	compactNow      = logtest.CompactNow
	create          = logtest.Create
	envNumber       = logtest.EnvNumber
	expectAborted   = logtest.ExpectAborted
	flipBits        = logtest.FlipBits
	markerBatch     = logtest.MarkerBatch
	namesWith       = logtest.NamesWith
	newManualClock  = logtest.NewManualClock
	one             = logtest.One
	pathOf          = logtest.PathOf
	readAll         = logtest.ReadAll
	readRange       = logtest.ReadRange
	rollNow         = logtest.RollNow
	runFor          = logtest.RunFor
	seeds           = logtest.Seeds
	segmentPath     = logtest.SegmentPath
	segmentsOf      = logtest.SegmentsOf
	settle          = logtest.Settle
	stride          = logtest.Stride
	testLogConfig   = logtest.SmallConfig
	testTID         = logtest.TopicID
	testTP          = logtest.TP
	tryReadAll      = logtest.TryReadAll
	txnMarker       = logtest.TxnMarker
	waitDurable     = logtest.WaitDurable
	whileLocked     = logtest.WhileLocked
)
