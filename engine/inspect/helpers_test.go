package inspect

import (
	"bytes"
	"testing"

	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

var testTID = [16]byte{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openLog starts an engine on /data and opens the log t-0, with tiny segments and indexes.
func openLog(t *testing.T, fsys vfs.FS) (*engine.LogManager, *engine.Log) {
	t.Helper()
	m, err := engine.OpenLogManager(engine.Config{
		FS: fsys, Dirs: []string{"/data"}, ClusterID: "AAAAAAAAAAAAAAAAAAAAAA", DiskReserveBytes: -1, Stepped: true,
	})
	check(t, err)
	cfg := engine.DefaultLogConfig()
	cfg.SegmentBytes, cfg.IndexIntervalBytes, cfg.SegmentIndexBytes, cfg.RetentionMs = 1000, 100, 480, -1
	l, err := m.Create(engine.TopicPartition{Topic: "t"}, testTID, cfg)
	check(t, err)
	return m, l
}

// appendTwo appends a batch of two records of producer 7.
func appendTwo(t *testing.T, l *engine.Log, sequence int32) {
	t.Helper()
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{
		PartitionLeaderEpoch: -1, Producer: &recordbatch.Producer{ID: 7, BaseSequence: sequence},
	})
	for range 2 {
		b.Append(1_700_000_000_000, nil, bytes.Repeat([]byte("v"), 51))
	}
	batch, err := b.Build()
	check(t, err)
	_, err = l.AppendAsLeader(batch, engine.AppendOptions{LeaderEpoch: 1})
	check(t, err)
}
