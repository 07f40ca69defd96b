package partlog_test

import (
	"encoding/binary"
	"testing"

	. "kserver/engine"
	"kserver/engine/inspect"
	"kserver/engine/internal/ondisk"
	"kserver/engine/producer"
	"kserver/engine/vfs"
)

// Kafka does not limit the producers of a partition. From a snapshot above the engine's limit, the
// newest producers and those with an open transaction are loaded, whatever their order in the file.
func TestSnapshotOfMoreProducersThanRemembered(t *testing.T) {
	const most, more = 1000, 1500
	mem := vfs.NewMem()
	m := openManager(t, Config{FS: mem, Stepped: true, MaxProducers: most})
	appendBatch(t, create(t, m, testTP, testLogConfig()), batchSpec{})
	m.Step()
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	const open = most + more - 1 // the longest idle
	p := producer.NewState(most + more)
	for id := range int64(most + more) {
		b := batchSpec{PID: 1, TS: 1_700_000_000_000 - id, Txn: id == open}.Build(t)
		binary.BigEndian.PutUint64(b[43:], uint64(id)) // the producer id; a batchSpec cannot have id 0
		p.Apply(b)
	}
	if err := vfs.WriteFile(mem, "/data/t-0/"+ondisk.OffsetFileName(1)+ondisk.SnapshotSuffix, p.EncodeSnapshot()); err != nil {
		t.Fatal(err)
	}

	d, err := inspect.LogDir(mem, "/data", inspect.Options{})
	if err != nil || d.Damaged() || d.Partitions[0].Snapshots[0] != (inspect.Snapshot{Offset: 1, Producers: most + more, OpenTransactions: 1}) {
		t.Errorf("%v, %+v", err, d)
	}
	m = openManager(t, Config{FS: mem, Stepped: true, MaxProducers: most})
	defer m.Close()
	l := create(t, m, testTP, testLogConfig())
	known := make(map[int64]bool)
	for _, p := range l.Producers() {
		known[p.ProducerID] = true
	}
	if len(known) != most || !known[0] || !known[most-2] || known[most-1] || !known[open] {
		t.Errorf("%d producers, %v", len(known), m.Dirs()[0].Err)
	}
	if l.LastStableOffset() != 0 {
		t.Error("the open transaction was forgotten")
	}
}
