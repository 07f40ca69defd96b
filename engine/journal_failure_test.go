package engine

import (
	"bytes"
	"syscall"
	"testing"

	"kserver/engine/journal"
	"kserver/engine/vfs"
)

// journalInOneSegment writes 8 batches to each of two logs. They are durable only in the journal.
func journalInOneSegment(t *testing.T, cfg Config) (*LogManager, []*Log) {
	m, logs := journaledLogsOf(t, cfg, 2, 0)
	withLargeSegments(logs)
	for range 8 {
		appendBatch(t, logs[0], batchSpec{Value: "acknowledged"})
		appendBatch(t, logs[1], batchSpec{Value: "acknowledged"})
		m.Step()
	}
	return m, logs
}

// A frame fails, the one that overlaps it is written, and a flush ends at that moment.
func TestFrameAfterAFailedOneIsNotAnchored(t *testing.T) {
	mem := vfs.NewMem()
	frames := &hookedFrames{FS: mem}
	fsys := &watchedFS{FS: frames}
	var device slowDevice
	m, logs := journalInOneSegment(t, device.config(fsys))
	device.beginRounds(t, logs, 2)
	fsys.once(vfs.OpSync, ".log", func() {
		frames.hook(func() error { return syscall.EIO })
		device.held[0]()
		frames.before.Store(nil)
		device.held[1]()
	})
	if m.Checkpoint() == nil {
		t.Fatal("the directory has not failed")
	}
	after := openManager(t, Config{FS: mem.Crash(0), Stepped: true})
	defer after.Close()
	if l, _ := after.Log(logs[0].TopicPartition()); len(batches(t, readAll(t, l, 0))) < 8 {
		t.Error("acknowledged records are lost")
	}
}

// A log is truncated without an invalidation, because its frames are freed. Neither block of the anchor may bring them back.
func TestDamagedAnchorBlock(t *testing.T) {
	mem := vfs.NewMem()
	m, logs := journalInOneSegment(t, journalConfig(mem))
	must(t, m.Checkpoint())
	must(t, logs[0].TruncateTo(4))
	appendBatch(t, logs[0], batchSpec{Value: "new", PadBytes: 600 << 10})
	m.Step()
	for block := range 2 {
		disk, path := mem.Crash(0), "/data/"+journal.DirName+"/anchor"
		b, err := vfs.ReadFile(disk, path, 1<<20)
		must(t, err)
		b[block*journal.BlockBytes+30] ^= 1
		must(t, vfs.WriteFile(disk, path, b))
		after := openManager(t, Config{FS: disk, Stepped: true})
		if l, _ := after.Log(logs[0].TopicPartition()); !bytes.Equal(readAll(t, l, 0), readAll(t, logs[0], 0)) {
			t.Errorf("block %d: the log has changed", block)
		}
		must(t, after.Close())
	}
}
