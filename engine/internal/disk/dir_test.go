package disk

import (
	"errors"
	"log/slog"
	"syscall"
	"testing"
	"time"

	"kserver/engine/internal/background"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/internal/clock"
)

// testDir is a Dir whose background work runs only in Step.
type testDir struct {
	*Dir
	background.Stepped
	clock                *clock.Manual
	reserve              int64
	failures, idleCloses int // the calls of onFail and closeIdle
}

func startDir(t *testing.T, fsys vfs.FS, path string) *testDir {
	d := &testDir{clock: clock.NewManual(time.Unix(1, 0))}
	env := &Env{Clock: d.clock, Logger: slog.New(slog.DiscardHandler), Runner: &d.Stepped, Reserve: func(int64) int64 { return d.reserve }}
	env.FS = NewFS(fsys, env, path, func() { d.idleCloses++ })
	d.Dir = New(env, path, func() { d.failures++ })
	d.Start(nil)
	t.Cleanup(d.Stop)
	return d
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestOnlyAFailingDiskGoesOffline(t *testing.T) {
	for _, c := range []struct {
		cause         error
		full, offline bool
	}{{syscall.ENOSPC, true, false}, {syscall.EMFILE, false, false}, {syscall.EIO, false, true}, {syscall.EROFS, false, true}} {
		d := startDir(t, vfs.NewMem(), "/")
		err := d.WriteFailed(c.cause)
		if !errors.Is(err, ondisk.ErrStorage) || errors.Is(err, ondisk.ErrDiskFull) != c.full || (d.Offline() != nil) != c.offline {
			t.Errorf("%v: the write has the error %v, and the directory %v", c.cause, err, d.Offline())
		}
	}
}

func TestFirstFailureIsFinal(t *testing.T) {
	fault := vfs.NewFault(vfs.NewMem())
	d := startDir(t, fault, "/")
	fault.AddRule(vfs.Rule{Op: vfs.OpSyncDir, Count: 1, Err: syscall.EIO})
	first, failedAt := d.SyncNames(), d.clock.Now()
	d.clock.Advance(time.Second)
	for i, err := range []error{first, d.SyncNames(), d.Fail(syscall.EROFS)} {
		if !errors.Is(err, syscall.EIO) {
			t.Errorf("call %d returned %v, want the first error", i, err)
		}
	}
	if d.failures != 1 || !d.FailureTime().Equal(failedAt) {
		t.Errorf("%d failures at %v, want one at %v", d.failures, d.FailureTime(), failedAt)
	}
}

func TestNewDirectoriesSurviveAPowerLoss(t *testing.T) {
	mem := vfs.NewMem()
	must(t, MakeDirDurably(mem, "/a/b/c"))
	for seed := range uint64(8) {
		_, err := mem.Crash(seed).Stat("/a/b/c")
		must(t, err)
	}
}

// Without a descriptor, creating a file is tried once more, and syncing a directory until it succeeds.
func TestShortageOfDescriptors(t *testing.T) {
	for shortages, want := range map[int]error{1: nil, 2: syscall.EMFILE, 10: syscall.EMFILE} {
		fault := vfs.NewFault(vfs.NewMem())
		d := startDir(t, fault, "/")
		fault.AddRule(vfs.Rule{Op: vfs.OpCreate, Count: shortages, Err: syscall.EMFILE})
		if _, err := d.FS.Create("/file"); !errors.Is(err, want) || d.idleCloses != 1 {
			t.Errorf("%d shortages: Create returned %v, and closed idle files %d times", shortages, err, d.idleCloses)
		}
		fault.AddRule(vfs.Rule{Op: vfs.OpSyncDir, Count: shortages, Err: syscall.EMFILE})
		if err := d.SyncNames(); err != nil || d.FS.Shortages() != uint64(1+shortages) {
			t.Errorf("%d shortages: the sync returned %v, and %d were counted in all", shortages, err, d.FS.Shortages())
		}
	}
}
