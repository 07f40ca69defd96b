package engine

import (
	"bytes"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"kserver/engine/journal"
	"kserver/engine/vfs"
)

// hookedSyncs calls a function once, before the next sync of a segment.
type hookedSyncs struct {
	vfs.FS
	before atomic.Pointer[func()]
}

func (h *hookedSyncs) hook(f func()) { h.before.Store(&f) }

func (h *hookedSyncs) Create(path string) (vfs.File, error) {
	f, err := h.FS.Create(path)
	return h.wrap(path, f), err
}

func (h *hookedSyncs) OpenReadWrite(path string, create bool) (vfs.File, error) {
	f, err := h.FS.OpenReadWrite(path, create)
	return h.wrap(path, f), err
}

func (h *hookedSyncs) wrap(path string, f vfs.File) vfs.File {
	if f == nil || !strings.HasSuffix(path, ".log") {
		return f
	}
	return hookedSegment{f, h}
}

type hookedSegment struct {
	vfs.File
	h *hookedSyncs
}

func (f hookedSegment) Sync() error {
	if before := f.h.before.Swap(nil); before != nil {
		(*before)()
	}
	return f.File.Sync()
}

// journalInOneSegment writes 8 batches to each of two logs. They are durable only in the journal.
func journalInOneSegment(t *testing.T, cfg Config) (*LogManager, []*Log) {
	m, logs := journaledLogsOf(t, cfg, 2, 0)
	withLargeSegments(logs)
	for range 8 {
		appendBatch(t, logs[0], batchSpec{value: "acknowledged"})
		appendBatch(t, logs[1], batchSpec{value: "acknowledged"})
		m.Step()
	}
	return m, logs
}

// A frame fails, the one that overlaps it is written, and a flush ends at that moment.
func TestFrameAfterAFailedOneIsNotAnchored(t *testing.T) {
	mem := vfs.NewMem()
	frames := &hookedFrames{FS: mem}
	fsys := &hookedSyncs{FS: frames}
	var device slowDevice
	m, logs := journalInOneSegment(t, device.config(fsys))
	device.beginRounds(t, logs, 2)
	fsys.hook(func() {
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
	if l, _ := after.Log(logs[0].tp); len(batches(t, readAll(t, l, 0))) < 8 {
		t.Error("acknowledged records are lost")
	}
}

// A log is truncated without an invalidation, because its frames are freed. Neither block of the anchor may bring them back.
func TestDamagedAnchorBlock(t *testing.T) {
	mem := vfs.NewMem()
	m, logs := journalInOneSegment(t, journalConfig(mem))
	must(t, m.Checkpoint())
	must(t, logs[0].TruncateTo(4))
	appendBatch(t, logs[0], batchSpec{value: "new", padBytes: 600 << 10})
	m.Step()
	for block := range 2 {
		disk, path := mem.Crash(0), "/data/"+journal.DirName+"/anchor"
		b, err := vfs.ReadFile(disk, path, 1<<20)
		must(t, err)
		b[block*journal.BlockBytes+30] ^= 1
		must(t, vfs.WriteFile(disk, path, b))
		after := openManager(t, Config{FS: disk, Stepped: true})
		if l, _ := after.Log(logs[0].tp); !bytes.Equal(readAll(t, l, 0), readAll(t, logs[0], 0)) {
			t.Errorf("block %d: the log has changed", block)
		}
		must(t, after.Close())
	}
}
