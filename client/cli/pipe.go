package cli

import (
	"context"
	"errors"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// readerCheck limits one wait for the reader to close the pipe, so that the watcher can check whether
// it is still needed.
const readerCheck = time.Second

// whileRead returns a context that is also cancelled when the reader of w closes the pipe, as "| head"
// does. Otherwise a command that waits for records would notice only at its next write. Calling stop
// stops watching the pipe.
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

// isOpen waits up to readerCheck for the other end of fd to close, and reports whether it is still
// open.
func isOpen(fd int32) bool {
	// With no events requested, poll reports only errors and hang-ups.
	n, err := unix.Poll([]unix.PollFd{{Fd: fd}}, int(readerCheck.Milliseconds()))
	return n == 0 && err == nil || errors.Is(err, unix.EINTR)
}
