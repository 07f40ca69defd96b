package cli

import (
	"context"
	"errors"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// readerCheck bounds the wait for the end of a reader, after which the wait looks whether it is still needed.
const readerCheck = time.Second

// whileRead returns a context that also ends when nobody reads any more what is written to w, as behind "| head". A
// command that waits for records would not notice by itself before it writes again. stop ends the watch.
func whileRead(parent context.Context, w io.Writer) (ctx context.Context, stop context.CancelFunc) {
	ctx, stop = context.WithCancel(parent)
	f, ok := w.(*os.File)
	if !ok {
		return ctx, stop
	}
	conn, err := f.SyscallConn()
	if err != nil {
		return ctx, stop
	}
	go func() {
		defer stop()
		for open := true; open && ctx.Err() == nil; {
			if err := conn.Control(func(fd uintptr) { open = isOpen(int32(fd)) }); err != nil {
				return
			}
		}
	}()
	return ctx, stop
}

// isOpen waits for the other end of fd to be closed, for readerCheck at most.
func isOpen(fd int32) bool {
	// Without an event to wait for, poll tells of errors and hang-ups alone.
	n, err := unix.Poll([]unix.PollFd{{Fd: fd}}, int(readerCheck.Milliseconds()))
	return n == 0 && err == nil || errors.Is(err, unix.EINTR)
}
