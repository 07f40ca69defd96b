package uring

import (
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// AIO is a context of Linux's older asynchronous I/O, for machines that forbid io_uring. Any thread may use it. It is in this package
// because it needs unsafe. Source: io_submit(2), include/uapi/linux/aio_abi.h.
type AIO struct {
	id      uintptr
	eventfd int
}

// iocb is the kernel's structure on a little-endian machine.
type iocb struct {
	data            uint64
	_, rwFlags      uint32
	opcode, _       uint16
	fd              uint32
	buf, bytes, off uint64
	_               uint64
	flags, resfd    uint32
}

const (
	iocbWrite, iocbDatasync = 1, 3
	iocbFlagResfd           = 1
)

// AIOEvent is a completion. Res is the number of bytes, or a negative errno.
type AIOEvent struct {
	UserData, _ uint64
	Res, _      int64
}

// NewAIO returns a context for so many operations at a time. Each completion signals the eventfd.
func NewAIO(operations, eventfd int) (*AIO, error) {
	a := &AIO{eventfd: eventfd}
	if _, _, e := syscall.Syscall(unix.SYS_IO_SETUP, uintptr(operations), uintptr(unsafe.Pointer(&a.id)), 0); e != 0 {
		return nil, os.NewSyscallError("io_setup", e)
	}
	return a, nil
}

// Write starts a write with the flags of pwritev2(2). The caller keeps p until the completion. The call may block.
func (a *AIO) Write(fd int, p []byte, off int64, flags uint32, userData uint64) error {
	return a.submit(&iocb{data: userData, opcode: iocbWrite, fd: uint32(fd), buf: addressOf(p), bytes: uint64(len(p)), off: uint64(off),
		rwFlags: flags})
}

// Datasync starts an fdatasync(2) on a thread of the kernel.
func (a *AIO) Datasync(fd int, userData uint64) error {
	return a.submit(&iocb{data: userData, opcode: iocbDatasync, fd: uint32(fd)})
}

func (a *AIO) submit(op *iocb) error {
	op.flags, op.resfd = iocbFlagResfd, uint32(a.eventfd)
	if _, _, e := syscall.Syscall(unix.SYS_IO_SUBMIT, a.id, 1, uintptr(unsafe.Pointer(&op))); e != 0 {
		return e
	}
	return nil
}

// Completed fills events with completions, and returns them. It does not wait.
func (a *AIO) Completed(events []AIOEvent) []AIOEvent {
	n, _, e := syscall.RawSyscall6(unix.SYS_IO_GETEVENTS, a.id, 0, uintptr(len(events)), uintptr(unsafe.Pointer(&events[0])), 0, 0)
	if e != 0 { // not for a valid context
		return nil
	}
	return events[:n]
}

// Close frees the context. It blocks for some milliseconds, and until all operations have ended.
func (a *AIO) Close() { _, _, _ = syscall.Syscall(unix.SYS_IO_DESTROY, a.id, 0, 0) }
