package uring

import (
	"errors"
	"math"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// NoTimeout makes Wait wait without limit.
const NoTimeout = time.Duration(math.MinInt64)

// waitFlags returns the flags of io_uring_enter for a wait. By default, the kernel accounts a thread
// that waits with operations in flight as iowait, and an idle server looks like a saturated disk.
func (p *params) waitFlags() uint32 {
	if p.features&featNoIOWait != 0 {
		return enterGetEvents | enterNoIOWait
	}
	return enterGetEvents
}

// waitArgs holds the timeout of a wait. It is outside the Go heap, like all memory that the kernel reads.
type waitArgs struct {
	arg getEventsArg
	ts  unix.Timespec
}

// set returns the flag, the argument and its size that make io_uring_enter wait for at most timeout.
func (a *waitArgs) set(timeout time.Duration) (flag uint32, arg unsafe.Pointer, size uintptr) {
	if timeout < 0 {
		return 0, nil, 0
	}
	a.ts = unix.NsecToTimespec(int64(timeout))
	a.arg.ts = uint64(uintptr(unsafe.Pointer(&a.ts)))
	return enterExtArg, unsafe.Pointer(&a.arg), unsafe.Sizeof(a.arg)
}

// expected reports whether err is a normal end of a wait, after which the caller only has to read
// the completion queue: a timeout, a signal, or the need to consume completions before submitting
// more.
func expected(err error) bool {
	return errors.Is(err, unix.ETIME) || errors.Is(err, unix.EINTR) ||
		errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EBUSY)
}

// RawEpollWait is unix.EpollWait for a thread that keeps its P. It is in this package because it needs unsafe.
func RawEpollWait(fd int, events []unix.EpollEvent, ms int) (int, error) {
	n, _, e := syscall.RawSyscall6(unix.SYS_EPOLL_PWAIT,
		uintptr(fd), uintptr(unsafe.Pointer(&events[0])), uintptr(len(events)), uintptr(ms), 0, 0)
	if e != 0 {
		return 0, e
	}
	return int(n), nil
}
