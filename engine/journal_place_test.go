package engine

import (
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"kserver/engine/internal/disk"
	"kserver/engine/journal"
	"kserver/engine/vfs"
	"kserver/internal/clock"
)

const journalDir = "/journals"

func awayConfig(t *testing.T, fsys vfs.FS) Config {
	t.Helper()
	cfg := journalConfig(fsys)
	cfg.JournalDir = journalDir
	must(t, disk.MakeDirDurably(fsys, journalDir))
	return cfg
}

// replaceTree makes the directory dir on one disk a copy of that on another.
func replaceTree(t *testing.T, to, from vfs.FS, dir string) {
	t.Helper()
	must(t, errors.Join(to.RemoveAll(dir), to.MkdirAll(dir)))
	entries, err := from.List(dir)
	must(t, err)
	for _, e := range entries {
		if path := filepath.Join(dir, e.Name); e.Dir {
			replaceTree(t, to, from, path)
		} else {
			b, err := vfs.ReadFile(from, path, 1<<30)
			must(t, errors.Join(err, vfs.WriteFile(to, path, b)))
		}
	}
}

// A log directory and its journal open only together, as they were at the crash.
func TestJournalOnAnotherDevice(t *testing.T) {
	mem, now := vfs.NewMem(), newManualClock()
	cfg := awayConfig(t, mem)
	cfg.Clock = now
	m, _ := journaledLogsOf(t, cfg, 3, 3)
	earlierRun := mem.Crash(0)
	must(t, m.Close())
	stopped := mem.Crash(0)
	m = openManager(t, cfg)
	defer m.Close()
	m.SetBrokerEpoch(7)
	logs := m.Logs()
	write := func(rounds int) {
		for range rounds {
			now.Advance(time.Second) // the anchor is due
			for _, l := range logs {
				appendBatch(t, l, batchSpec{})
			}
			m.Step()
		}
	}
	write(3)
	beforeFlush := mem.Crash(0)
	must(t, m.Checkpoint())
	write(1)
	secondAgo := mem.Crash(0)
	write(1)
	must(t, m.dirs[0].Checkpoint(false, m.dirs[0].present))

	for _, c := range []struct {
		name, dir string
		from      vfs.FS
		refusal   string
	}{
		{"intact", journalDir, mem.Crash(0), ""},
		{"not mounted", journalDir, stopped, "is not mounted"},
		{"frames of an earlier run", journalDir, earlierRun, "or is another one"},
		{"old copy of the frames", journalDir, secondAgo, "is an old copy"},
		{"old copy of the log directory", "/data", beforeFlush, "the log directory is older"},
		{"log directory of an earlier run", "/data", stopped, "belongs to another copy"},
		{"setting removed", "", nil, "log.journal.dir is not set"},
	} {
		t.Run(c.name, func(t *testing.T) {
			disk := mem.Crash(0)
			again := Config{FS: disk, Stepped: true}
			if c.from != nil {
				replaceTree(t, disk, c.from, c.dir)
				again.JournalDir = journalDir
			}
			if c.refusal != "" {
				if _, err := tryOpen(again); err == nil || !strings.Contains(err.Error(), c.refusal) {
					t.Fatal(err)
				}
				lost := "/data/" + journal.LostDirName
				if disk.Rename("/data/"+journal.DirName, lost) != nil {
					must(t, disk.MkdirAll(lost))
				}
			}
			after := openManager(t, again)
			defer after.Close()
			if trusted := after.TrackedBrokerEpoch() == 7 && !after.CrashedUnsynced(); trusted != (c.refusal == "") {
				t.Errorf("the logs are taken for complete: %v", trusted)
			}
			for _, l := range after.Logs() {
				if after.LostWithJournal(l.TopicPartition()) != (c.refusal != "") {
					t.Errorf("%s: the loss is not known", l.TopicPartition())
				}
				if n := len(batches(t, readAll(t, l, 0))); c.refusal == "" && n != 8 || c.dir != "/data" && n < 6 {
					t.Errorf("%s has %d batches", l.TopicPartition(), n)
				}
			}
		})
	}
}

// If the journal's device fails, the records are synced in their segments, and the log directory no longer needs the journal.
func TestJournalDeviceFails(t *testing.T) {
	mem := vfs.NewMem()
	fsys := &hookedFrames{FS: mem}
	m, logs := journaledLogsOf(t, awayConfig(t, fsys), 3, 3)
	defer m.Close()
	fsys.hook(func() error { return syscall.EIO })
	for range 3 {
		appendBatch(t, logs[0], batchSpec{})
		appendBatch(t, logs[1], batchSpec{})
		appendBatch(t, logs[2], batchSpec{})
		m.Step()
	}
	if d := m.Dirs()[0]; d.Err != nil || !d.Commits.Journal.Failed || logs[0].DurableEndOffset() != 6 {
		t.Fatalf("%+v", d)
	}
	must(t, allThere(mem.Crash(0), 3, 6)) // without log.journal.dir
}

func TestJournalDeviceIsFull(t *testing.T) {
	mem := vfs.NewMem()
	cfg := awayConfig(t, mem)
	mem.Mount(journalDir, 1)
	var logged strings.Builder
	cfg.Logger = slog.New(slog.NewTextHandler(&logged, nil))
	m, _ := journaledLogsOf(t, cfg, 3, 6)
	defer m.Close()
	if n := strings.Count(logged.String(), "has no room"); n != 1 {
		t.Errorf("%d warnings", n)
	}
	must(t, allThere(mem.Crash(0), 3, 6))
}

func TestMetadataLogAvoidsAnotherDevice(t *testing.T) {
	m, _ := journaledLogsOf(t, awayConfig(t, vfs.NewMem()), 3, 3)
	defer m.Close()
	l, err := m.CreateMetadataLog(TopicPartition{Topic: "metadata"}, testTID, testLogConfig())
	must(t, err)
	before := m.Dirs()[0].Commits.Journal.Rounds
	appendBatch(t, l, batchSpec{})
	m.Step()
	if l.DurableEndOffset() != 1 || m.Dirs()[0].Commits.Journal.Rounds != before {
		t.Error("the metadata log depends on the journal's device")
	}
}

func TestJournalDirMustExist(t *testing.T) {
	_, err := tryOpen(Config{FS: vfs.NewMem(), Stepped: true, JournalDir: journalDir})
	if err == nil || !strings.Contains(err.Error(), "log.journal.dir /journals does not exist") {
		t.Error(err)
	}
}

// hungBelow is a file system on which no file below a directory can be opened for writing until released is closed.
type hungBelow struct {
	vfs.FS
	dir      string
	released chan struct{}
}

func (h hungBelow) OpenReadWrite(path string, create bool) (vfs.File, error) {
	if strings.HasPrefix(path, h.dir) {
		<-h.released
	}
	return h.FS.OpenReadWrite(path, create)
}

// Commits wait for the journal's device, so the log directory is stalled while only that device hangs.
func TestHungJournalDevice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := hungBelow{vfs.NewMem(), journalDir, make(chan struct{})}
		cfg := awayConfig(t, fsys)
		cfg.StallTimeout, cfg.JoinsCluster, cfg.Clock = time.Second, true, clock.System
		m, _ := journaledLogsOf(t, cfg, 3, 0) // the journal does not exist yet
		defer m.Close()
		defer close(fsys.released)
		if time.Sleep(5 * time.Second); !m.Stalled() {
			t.Error("the hung device is not noticed")
		}
	})
}
