package uring

import "unsafe"

// The helpers below fill an entry that Ring.SQE has zeroed. They store only a buffer's address, not
// a Go pointer, so the owner of the buffer must keep it mapped.

// PrepNop completes at once with 0.
func (s *SQE) PrepNop() { s.Op, s.Fd = OpNop, -1 }

// PrepAccept accepts one socket from listening socket fd. flags are those of
// accept4(2).
func (s *SQE) PrepAccept(fd int, flags uint32) {
	s.Op, s.Fd, s.OpFlags = OpAccept, int32(fd), flags
}

// PrepRecvMultishot receives from socket fd into buffers of a group until EOF, an error,
// cancellation, or an empty group (-ENOBUFS). There is one completion per buffer, with CQEMore set
// while the receive stays active. It needs Linux 6.0.
func (s *SQE) PrepRecvMultishot(fd int, group uint16) {
	s.Op, s.Fd, s.IoPrio = OpRecv, int32(fd), recvMultishot
	s.Flags, s.BufGroup = SQEBufferSelect, group
}

// PrepRecv receives from socket fd once, into one buffer of a group.
func (s *SQE) PrepRecv(fd int, group uint16) {
	s.Op, s.Fd = OpRecv, int32(fd)
	s.Flags, s.BufGroup = SQEBufferSelect, group
}

// PrepSend sends p to socket fd with the flags of send(2). With MSG_WAITALL, the kernel retries
// until all of p is sent (Linux 5.19).
func (s *SQE) PrepSend(fd int, p []byte, flags uint32) {
	s.Op, s.Fd, s.OpFlags = OpSend, int32(fd), flags
	s.Addr, s.Len = addressOf(p), uint32(len(p))
}

// PrepRead reads into p from byte offset off of file fd. Set SQEAsync in Flags for a range that is
// not in the page cache; otherwise the submitting thread allocates the pages and starts the disk
// I/O.
func (s *SQE) PrepRead(fd int, p []byte, off int64) {
	s.Op, s.Fd, s.Off = OpRead, int32(fd), uint64(off)
	s.Addr, s.Len = addressOf(p), uint32(len(p))
}

// PrepWrite writes p at byte offset off of file fd.
func (s *SQE) PrepWrite(fd int, p []byte, off int64) {
	s.Op, s.Fd, s.Off = OpWrite, int32(fd), uint64(off)
	s.Addr, s.Len = addressOf(p), uint32(len(p))
}

// PrepDatasync makes the data of file fd durable, as fdatasync(2).
func (s *SQE) PrepDatasync(fd int) {
	s.Op, s.Fd, s.OpFlags = OpFsync, int32(fd), fsyncDatasync
}

// PrepFadvise gives posix_fadvise(2) advice for n bytes from off. It always runs on a kernel
// worker, and its completion means only that the work has started.
func (s *SQE) PrepFadvise(fd int, off int64, n uint32, advice uint32) {
	s.Op, s.Fd, s.Off, s.Len, s.OpFlags = OpFadvise, int32(fd), uint64(off), n, advice
}

// PrepPoll waits once for events (POLL*) on fd. The completion holds the events that occurred.
func (s *SQE) PrepPoll(fd int, events uint32) {
	s.Op, s.Fd, s.OpFlags = OpPollAdd, int32(fd), pollMask(events)
}

// PrepPollMultishot is like PrepPoll, but completes on every wake-up, with CQEMore set while the
// poll stays active.
func (s *SQE) PrepPollMultishot(fd int, events uint32) {
	s.PrepPoll(fd, events)
	s.Len = pollMultishot
}

// PrepCancel cancels the operation with the given user data. The cancellation completes with 0,
// -ENOENT (not found) or -EALREADY (too late to cancel). The target operation always completes too,
// with -ECANCELED if it was cancelled in time.
func (s *SQE) PrepCancel(userData uint64) {
	s.Op, s.Fd, s.Addr = OpAsyncCancel, -1, userData
}

// addressOf is the address of p, 0 when it is empty.
func addressOf(p []byte) uint64 { return uint64(uintptr(unsafe.Pointer(unsafe.SliceData(p)))) }

var littleEndian = func() bool {
	x := uint16(1)
	return *(*byte)(unsafe.Pointer(&x)) == 1
}()

// pollMask converts a 32-bit poll mask to the layout that the kernel expects. On big-endian
// machines the two halves are swapped, for compatibility with an older 16-bit field.
func pollMask(events uint32) uint32 {
	if littleEndian {
		return events
	}
	return events<<16 | events>>16
}
