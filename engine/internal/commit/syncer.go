package commit

import (
	"errors"
	"fmt"
	"runtime"
	"syscall"

	"kserver/engine/internal/disk"
	"kserver/engine/vfs"
	"kserver/netio/uring"
)

// syncer syncs all files of a round with one io_uring submission. It falls back to goroutines
// for a single file, where a direct fdatasync is faster, and for rounds with directory syncs, which
// the file system commits together if they are issued concurrently.
type syncer struct {
	d       *disk.Dir
	threads int
	uring   bool
	ring    *uring.Ring // created by the first round that needs it
	refused bool        // the kernel refused to create a ring
	warned  bool        // of a cancelled sync
	fds     []int
	errs    []error
}

func (r *syncer) name() string {
	if r.uring {
		return "io_uring"
	}
	return "fdatasync"
}

// syncRound returns nil once all targets are durable, or else the first error. Calls must not overlap.
func (r *syncer) syncRound(targets []disk.SyncTarget) error {
	if len(targets) == 1 || !r.uring {
		return r.d.Sync(r.threads, targets...)
	}
	r.fds, r.errs = r.fds[:0], r.errs[:0]
	for i := range targets {
		f, ok := targets[i].File.(vfs.File)
		if !ok || f.Fd() < 0 {
			return r.d.Sync(r.threads, targets...)
		}
		r.fds, r.errs = append(r.fds, f.Fd()), append(r.errs, nil)
	}
	if !r.open() {
		return r.d.Sync(r.threads, targets...)
	}
	runtime.LockOSThread() // the kernel cancels the operations of a thread that ends
	defer runtime.UnlockOSThread()
	if err := r.ring.SyncAll(r.fds, r.errs); err != nil {
		return fmt.Errorf("commit ring: %w", err)
	}
	for i, err := range r.errs {
		if errors.Is(err, syscall.ECANCELED) {
			err = r.syncCancelled(&targets[i])
		}
		if err != nil {
			return fmt.Errorf("sync of file %d in a commit round: %w", i, err)
		}
	}
	return nil
}

// syncCancelled does a sync that io_uring has cancelled because it could not start a worker. The kernel cancels only work that has
// not begun (io_wq_submit_work), so no error of the disk has been consumed. It uses this thread, because Go exits if it cannot start one.
func (r *syncer) syncCancelled(t *disk.SyncTarget) error {
	if !r.warned {
		r.warned = true
		r.d.Logger.Warn("io_uring cannot start a thread, so commits are slower: raise the limit on tasks (TasksMax, pids.max or ulimit -u)",
			"dir", r.d.Path)
	}
	return t.Sync(r.d.FS)
}

// open creates the ring on first use and returns false if the kernel refuses. Any thread may use the
// ring: a committer locked to one thread needs two wake-ups, which cost small requests 10 % of their
// throughput.
func (r *syncer) open() bool {
	if r.ring == nil && !r.refused {
		ring, err := uring.New(uring.Options{AnyThread: true})
		r.ring, r.refused = ring, err != nil && !vfs.IsShortage(err)
	}
	return r.ring != nil
}

func (r *syncer) close() {
	if r.ring != nil {
		_ = r.ring.Close() // nothing is in flight; the kernel frees it with the process at the latest
		r.ring = nil
	}
}
