package engine

import (
	"fmt"
	"runtime"

	"kserver/engine/vfs"
	"kserver/netio/uring"
)

// newRoundSyncer uses io_uring if it is enabled and available, and goroutines otherwise.
func newRoundSyncer(m *LogManager) roundSyncer {
	threads := &threadSyncer{fs: m.fs, threads: m.cfg.SyncThreads}
	if m.cfg.DisableUring || m.fs.FS != vfs.OS || uring.Available() != nil {
		return threads
	}
	return &ringSyncer{threads: threads}
}

// ringSyncer syncs all files of a round with one io_uring submission. It falls back to threadSyncer
// for a single file, where a direct fdatasync is faster, and for rounds with directory syncs, which
// the file system commits together if they are issued concurrently.
type ringSyncer struct {
	threads *threadSyncer
	ring    *uring.Ring // created by the first round that needs it
	refused bool        // the kernel refused to create a ring
	fds     []int
	errs    []error
}

func (r *ringSyncer) name() string { return "io_uring" }

func (r *ringSyncer) syncRound(targets []syncTarget) error {
	if len(targets) == 1 {
		return r.threads.syncRound(targets)
	}
	r.fds, r.errs = r.fds[:0], r.errs[:0]
	for i := range targets {
		f := targets[i].file
		if f == nil || f.Fd() < 0 {
			return r.threads.syncRound(targets)
		}
		r.fds, r.errs = append(r.fds, f.Fd()), append(r.errs, nil)
	}
	if !r.open() {
		return r.threads.syncRound(targets)
	}
	runtime.LockOSThread() // the kernel cancels the operations of a thread that ends
	defer runtime.UnlockOSThread()
	if err := r.ring.SyncAll(r.fds, r.errs); err != nil {
		return fmt.Errorf("commit ring: %w", err)
	}
	for i, err := range r.errs {
		if err != nil {
			return fmt.Errorf("sync of file %d in a commit round: %w", i, err)
		}
	}
	return nil
}

// open creates the ring on first use and returns false if the kernel refuses. Any thread may use the
// ring: a committer locked to one thread needs two wake-ups, which cost small requests 10 % of their
// throughput.
func (r *ringSyncer) open() bool {
	if r.ring == nil && !r.refused {
		ring, err := uring.New(uring.Options{AnyThread: true})
		r.ring, r.refused = ring, err != nil && !vfs.IsShortage(err)
	}
	return r.ring != nil
}

func (r *ringSyncer) close() {
	if r.ring != nil {
		_ = r.ring.Close() // nothing is in flight; the kernel frees it with the process at the latest
		r.ring = nil
	}
}
