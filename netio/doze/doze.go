// Package doze makes the system calls in which an idle event loop sleeps.
//
// A goroutine in an ordinary system call keeps its P for 10 ms, and as long as one P is taken, the runtime's monitor
// looks at it: 50 times in a row, then at doubling intervals. That is cheap for a busy loop. For one that is woken
// by a few heartbeats a second, it costs more than all else. The calls here give up the P at once. They are not for
// a busy loop, which would wake the monitor at every return.
//
// They use runtime.entersyscallblock and runtime.exitsyscall, whose names and signatures Go keeps for programs that
// link to them (go.dev/issue/67401).
package doze

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()

// Syscall6 is syscall.Syscall6.
//
// Between the two calls of the runtime the stack must not grow, and no code of the race detector may run.
//
//go:uintptrescapes
//go:nosplit
//go:norace
func Syscall6(trap, a1, a2, a3, a4, a5, a6 uintptr) (r1, r2 uintptr, err syscall.Errno) {
	entersyscallblock()
	r1, r2, err = syscall.RawSyscall6(trap, a1, a2, a3, a4, a5, a6)
	exitsyscall()
	return r1, r2, err
}

// EpollWait is unix.EpollWait.
func EpollWait(fd int, events []unix.EpollEvent, ms int) (int, error) {
	n, _, e := Syscall6(unix.SYS_EPOLL_PWAIT, uintptr(fd), uintptr(unsafe.Pointer(&events[0])), uintptr(len(events)), uintptr(ms), 0, 0)
	if e != 0 {
		return -1, e
	}
	return int(n), nil
}
