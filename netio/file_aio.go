package netio

import (
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"kserver/internal/lifetime"
	"kserver/netio/uring"
)

// aioOperations is how many operations a loop can have in flight, at least. They count toward fs.aio-max-nr, by default 65,536.
const aioOperations = 128

// fileAIO runs the file operations of a loop with epoll. A thread that has lost the loop in an attempt may still submit one.
type fileAIO struct {
	wake   int // the mailbox's eventfd
	ops    fileOps
	events [aioOperations]uring.AIOEvent

	mu      sync.Mutex
	context *uring.AIO // nil until the first operation
	closed  bool
}

func (a *fileAIO) submit(op fileOp) {
	context, slot := a.admit(op)
	if context == nil {
		op.done(false, nil)
		return
	}
	var err error
	if op.data == nil {
		err = context.Datasync(op.fd, uint64(slot))
	} else {
		err = context.Write(op.fd, op.data, op.position, writeFlags(op.fd), uint64(slot))
	}
	if err != nil {
		a.ops.take(slot).done(false, nil)
	}
}

// writeFlags makes a file system refuse a write that it would complete within the system call, as all do without direct I/O. XFS has none
// such, and would refuse each write that changes the file's time.
func writeFlags(fd int) uint32 {
	var fs unix.Statfs_t
	if unix.Fstatfs(fd, &fs) == nil && fs.Type == unix.XFS_SUPER_MAGIC {
		return 0
	}
	return unix.RWF_NOWAIT
}

// admit counts an operation as in flight. It returns nil if the kernel forbids AIO, or the loop has ended.
func (a *fileAIO) admit(op fileOp) (*uring.AIO, uint32) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.context == nil && !a.closed {
		a.context, _ = uring.NewAIO(aioOperations, a.wake)
	}
	if a.context == nil || a.closed {
		return nil, 0
	}
	return a.context, a.ops.add(op)
}

// reap completes the operations that have ended.
func (a *fileAIO) reap() {
	for a.ops.inFlight() {
		events := a.context.Completed(a.events[:])
		for _, e := range events {
			a.ops.take(uint32(e.UserData)).complete(int32(e.Res))
		}
		if len(events) < len(a.events) {
			return
		}
	}
}

// close leaves the operations in flight to a goroutine, because their disk may hang.
func (a *fileAIO) close(scope *lifetime.Scope) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = true
	if a.context == nil {
		return
	}
	scope.Go(func() {
		for a.reap(); a.ops.inFlight(); a.reap() {
			time.Sleep(time.Millisecond)
		}
		a.context.Close()
	})
}
