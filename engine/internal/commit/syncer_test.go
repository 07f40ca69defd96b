package commit

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"kserver/engine/internal/disk"
	"kserver/engine/vfs"
	"kserver/netio/uring"
)

// plainSyncs counts the syncs of a file that do not go through the ring, and fails them with err.
type plainSyncs struct {
	vfs.File
	count int
	err   error
}

func (f *plainSyncs) Sync() error {
	f.count++
	return errors.Join(f.File.Sync(), f.err)
}

// withoutNewThreads runs f on a thread that cannot start another. RLIMIT_NPROC does not apply to the other threads, which stay root's.
func withoutNewThreads(t *testing.T, f func()) {
	const nobody = 65534
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NPROC, &limit); err != nil || os.Getuid() != 0 {
		t.Skip("needs root")
	}
	if err := unix.Setrlimit(unix.RLIMIT_NPROC, &unix.Rlimit{Max: limit.Max}); err != nil {
		t.Fatal(err)
	}
	restore := func() { _ = unix.Setrlimit(unix.RLIMIT_NPROC, &limit) }
	defer restore()
	defer time.AfterFunc(5*time.Second, restore).Stop() // older kernels wait for a worker instead of cancelling
	done := make(chan unix.Errno)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread ends with the goroutine
		_, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, nobody, nobody, nobody)
		if errno == 0 {
			f()
		}
		done <- errno
	}()
	if errno := <-done; errno != 0 {
		t.Skipf("setresuid: %v", errno)
	}
}

func TestCancelledSyncsAreRepeated(t *testing.T) {
	if err := uring.Available(); err != nil {
		t.Skip(err)
	}
	for _, want := range []error{nil, unix.EIO} {
		r := &syncer{d: newEmptyBench(t, vfs.NewMem(), 0, 0).dir, uring: true}
		defer r.close()
		files := []*plainSyncs{{}, {err: want}}
		var targets []disk.SyncTarget
		for i, f := range files {
			var err error
			if f.File, err = vfs.OS.OpenReadWrite(filepath.Join(t.TempDir(), strconv.Itoa(i)), true); err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			targets = append(targets, disk.SyncTarget{File: f})
		}
		var err error
		withoutNewThreads(t, func() { err = r.syncRound(targets) })
		if err != nil && !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
		if r.ring == nil || !errors.Is(r.errs[0], unix.ECANCELED) {
			t.Skip("this kernel has cancelled no sync")
		}
		if !errors.Is(err, want) || files[0].count != 1 || files[1].count != 1 {
			t.Errorf("got %v, want %v; %d and %d plain syncs", err, want, files[0].count, files[1].count)
		}
	}
}
