package engine

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"kserver/engine/vfs"
)

// slowDevice is a Config.SlowDevice. It completes a write at once, unless it holds writes back.
type slowDevice struct {
	holds bool
	held  []func()
}

func (d *slowDevice) write(complete func()) {
	if d.holds {
		d.held = append(d.held, complete)
	} else {
		complete()
	}
}

// release completes the writes in a random order.
func (d *slowDevice) release(random *rand.Rand) {
	for _, i := range random.Perm(len(d.held)) {
		d.held[i]()
	}
	*d = slowDevice{}
}

func (d *slowDevice) config(fsys vfs.FS) Config {
	cfg := journalConfig(fsys)
	cfg.SlowDevice = d.write
	return cfg
}

// hookedFrames calls a function before each write to a file of frames. An error fails the write.
type hookedFrames struct {
	vfs.FS
	before atomic.Pointer[func() error]
}

func (h *hookedFrames) hook(f func() error) { h.before.Store(&f) }

func (h *hookedFrames) CreateDurable(path string) (vfs.File, error) {
	f, err := h.FS.CreateDurable(path)
	if err != nil || !strings.Contains(path, "frames-") {
		return f, err
	}
	return hookedFile{f, h}, nil
}

type hookedFile struct {
	vfs.File
	h *hookedFrames
}

func (f hookedFile) WriteAt(b []byte, off int64) (int, error) {
	if before := f.h.before.Load(); before != nil {
		if err := (*before)(); err != nil {
			return 0, err
		}
	}
	return f.File.WriteAt(b, off)
}

// beginRounds appends a batch to every log and begins a round, n times. The frames are not written yet.
func (d *slowDevice) beginRounds(t testing.TB, logs []*Log, n int) {
	t.Helper()
	d.holds = true
	for range n {
		for _, l := range logs {
			appendBatch(t, l, batchSpec{Value: "overlapped"})
		}
		before := len(d.held)
		if dirOf(logs[0]).Committer.RunRound(); len(d.held) == before {
			t.Fatal("the round cannot be overlapped")
		}
	}
}

func TestOverlappingFrames(t *testing.T) {
	if err := errors.Join(overlappingCrashes(t), overlappingFailures(t)); err != nil {
		t.Fatal(err)
	}
}

// overlappingCrashes cuts the power with every subset of three frames written. The logs end before the first gap.
func overlappingCrashes(t testing.TB) error {
	for written := range 8 {
		mem := vfs.NewMem()
		var device slowDevice
		m, logs := journaledLogsOf(t, device.config(mem), 3, 2)
		whole := 0
		device.beginRounds(t, logs, 3)
		for i, write := range device.held {
			if written>>i&1 == 1 {
				write()
				if whole == i {
					whole++
				}
			}
		}
		err := allThere(mem.Crash(0), 3, 2+whole)
		device.release(rand.New(rand.NewPCG(1, 1)))
		if err = errors.Join(err, allThere(mem.Crash(0), 3, 5), m.Close()); err != nil {
			return fmt.Errorf("frames %03b: %w", written, err)
		}
	}
	return nil
}

// overlappingFailures fails one of three frames with a full disk. The rounds after it must not rely on their frames.
func overlappingFailures(t testing.TB) error {
	for failing := range 3 {
		mem := vfs.NewMem()
		fsys := &hookedFrames{FS: mem}
		var device slowDevice
		m, logs := journaledLogsOf(t, device.config(fsys), 3, 2)
		for i := range logs { // one log each, or the sync of a failed round would cover the others
			device.beginRounds(t, logs[i:i+1], 1)
		}
		for i, write := range device.held {
			fsys.hook(func() error { return map[bool]error{true: syscall.ENOSPC}[i == failing] })
			write()
		}
		fsys.before.Store(nil)
		if end := logs[0].DurableEndOffset(); end != 3 {
			return fmt.Errorf("frame %d: durable up to %d", failing, end)
		}
		err := allThere(mem.Crash(0), 3, 3)
		m.Step()
		if size := m.Dirs()[0].Commits.Journal.Size; size > 0 {
			err = errors.Join(err, fmt.Errorf("a broken journal of %d bytes stays", size))
		}
		if err = errors.Join(err, m.Close()); err != nil {
			return fmt.Errorf("frame %d: %w", failing, err)
		}
	}
	return nil
}

// On a slow device the committer's goroutines overlap their frames. Whatever they have acknowledged survives a power loss.
func TestSlowDeviceOverlapsFrames(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	fsys := &hookedFrames{FS: mem}
	cfg := new(slowDevice).config(fsys)
	cfg.Stepped, cfg.JournalBytes = false, 1<<20
	m, logs := journaledLogsOf(t, cfg, 6, 0)
	defer m.Close()
	withLargeSegments(logs)
	var inFlight, overlaps atomic.Int32
	fsys.hook(func() error {
		if inFlight.Add(1) > 2 { // one may be the keeper's, of a new file
			overlaps.Add(1)
		}
		defer inFlight.Add(-1)
		time.Sleep(time.Millisecond + rand.N(time.Millisecond))
		return nil
	})
	var writers sync.WaitGroup
	for _, l := range logs {
		writers.Go(func() {
			for i := 0; overlaps.Load() < 100 && i < 2000 && !t.Failed(); i++ {
				appendBatch(t, l, batchSpec{Value: fmt.Sprint(i)})
				if i%2 == 0 {
					if err := l.WaitDurable(t.Context(), l.LogEndOffset()); err != nil {
						t.Error(err)
					}
				}
			}
		})
	}
	writers.Wait()
	if overlaps.Load() == 0 {
		t.Error("no rounds have overlapped")
	}
	var acked []int64
	for _, l := range logs {
		acked = append(acked, l.DurableEndOffset())
	}
	after := openManager(t, Config{FS: mem.Crash(0), Stepped: true})
	defer after.Close()
	for i, l := range logs {
		if found, ok := after.Log(l.TopicPartition()); !ok || int64(len(batches(t, readAll(t, found, 0)))) < acked[i] {
			t.Errorf("%s has lost records below %d", l.TopicPartition(), acked[i])
		}
	}
}

// A round that is larger than a frame, or finds the journal full, still syncs no segment of its own.
func TestLargeRoundsStayInTheJournal(t *testing.T) {
	mem := vfs.NewMem()
	m, logs := journaledLogs(t, mem, 40, 2)
	defer m.Close()
	withLargeSegments(logs)
	for range 10 {
		for _, l := range logs {
			appendBatch(t, l, batchSpec{PadBytes: 2 << 10})
		}
		before := m.Dirs()[0].Commits
		m.dirs[0].Committer.RunRound() // without the keeper
		now := m.Dirs()[0].Commits
		if frames := now.Journal.Rounds - before.Journal.Rounds; frames < 3 || now.Files-before.Files != frames {
			t.Fatalf("%d frames, %d files", frames, now.Files-before.Files)
		}
	}
	if m.Dirs()[0].Commits.Journal.Flushes == 0 {
		t.Error("the journal was never full")
	}
	if err := allThere(mem.Crash(0), 40, 12); err != nil {
		t.Error(err)
	}
}

func withLargeSegments(logs []*Log) {
	cfg := testLogConfig()
	cfg.SegmentBytes = 1 << 30
	for _, l := range logs {
		l.SetConfig(cfg)
	}
}
