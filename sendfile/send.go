package sendfile

import (
	"errors"
	"io"

	"golang.org/x/sys/unix"
)

const (
	// CopyThreshold is the minimum length in bytes at which sendfile(2) is cheaper than copying
	// through memory, for a response with a single file range. See BenchmarkSingleRange.
	CopyThreshold = 16 << 10

	// MultiCopyThreshold is the same threshold for a response with several ranges, each preceded by
	// a few header bytes. It is higher because one send from memory then replaces two system calls
	// per range. See BenchmarkManyRanges.
	MultiCopyThreshold = 64 << 10

	// MaxWindow is the most bytes that a caller should pass to one Send or Source.Ready call. It
	// bounds the time that an event loop spends in one call.
	MaxWindow = 1 << 20
)

var (
	// ErrAgain means that the socket buffer is full. The caller should wait until the socket is writable.
	ErrAgain = errors.New("sendfile: socket is full")

	// ErrUnsupported means that sendfile(2) does not work for these descriptors (a file system
	// without splice support, or an old kernel). The caller should read the range and send it from
	// memory.
	ErrUnsupported = errors.New("sendfile: not supported for this file")
)

// Send sends up to n bytes, starting at byte offset off of fileFd, to the non-blocking socket
// sockFd. It returns the number of bytes sent.
//
// The error is nil if all n bytes were sent, ErrAgain if the socket is full (sent may be positive),
// io.ErrUnexpectedEOF if the file ends before off+n, ErrUnsupported if the caller must copy (sent
// is zero), and otherwise the errno of sendfile(2). Interrupted calls are retried. Send blocks on
// the disk if the range is not in the page cache, so call Source.Ready first.
func Send(sockFd, fileFd int, off int64, n int) (sent int, err error) {
	for sent < n {
		pos := off + int64(sent)
		k, err := unix.Sendfile(sockFd, fileFd, &pos, n-sent)
		switch {
		case err == nil && k == 0:
			return sent, io.ErrUnexpectedEOF
		case err == nil:
			sent += k
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.EAGAIN):
			return sent, ErrAgain
		case sent == 0 && (errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.EOPNOTSUPP)):
			return 0, ErrUnsupported
		default:
			return sent, err
		}
	}
	return sent, nil
}
