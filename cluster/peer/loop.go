package peer

import (
	"errors"
	"io"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Loop is an event loop that can read a connection's responses; netio.Loop documents the method.
type Loop interface {
	Watch(fd int, readable func() (more bool))
}

// loopReadBytes is how much an event loop reads from one connection in a turn.
const loopReadBytes = 256 << 10

// errWouldBlock means that a loopSocket has no more bytes for this turn. crypto/tls can resume after it, because it is temporary.
var errWouldBlock error = &net.OpError{Op: "read", Net: "tcp", Err: unix.EAGAIN}

// loopSocket is a TCP connection outside of Go's network poller, which would wake a second thread for each response. Its calls block
// their thread, except the reads within lend.
type loopSocket struct {
	*os.File
	local, remote net.Addr
	loop          Loop

	// Owned by the reader.
	lentFD int // -1 outside of lend
	share  int // bytes that the loop may still read in this turn
}

// newLoopSocket takes the socket of conn, which it closes.
func newLoopSocket(conn *net.TCPConn, loop Loop) (net.Conn, error) {
	defer conn.Close()
	var fd int
	err := control(conn, func(original int) (err error) {
		if err = unix.SetNonblock(original, false); err == nil { // os.NewFile then keeps it out of the poller
			fd, err = unix.FcntlInt(uintptr(original), unix.F_DUPFD_CLOEXEC, 0)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	remote := conn.RemoteAddr()
	return &loopSocket{File: os.NewFile(uintptr(fd), remote.String()), local: conn.LocalAddr(), remote: remote, loop: loop, lentFD: -1}, nil
}

// lend has the loop call read whenever there are new bytes, until that returns an error other than errWouldBlock. If the loop ends
// first, lend returns errWouldBlock, and the caller can read on by itself.
func (s *loopSocket) lend(read func() error) error {
	defer func() { s.lentFD = -1 }()
	return control(s, func(fd int) error {
		s.lentFD, s.share = fd, 0
		err := read() // TLS may have buffered bytes, of which the socket does not tell
		if errors.Is(err, errWouldBlock) {
			s.loop.Watch(fd, func() bool {
				s.share = loopReadBytes
				err = read()
				return errors.Is(err, errWouldBlock)
			})
		}
		return err
	})
}

func (s *loopSocket) Read(p []byte) (int, error) {
	if s.lentFD < 0 {
		return s.File.Read(p)
	}
	if s.share == 0 {
		return 0, errWouldBlock
	}
	p = p[:min(len(p), s.share)]
	n, _, _, _, err := unix.Recvmsg(s.lentFD, p, nil, unix.MSG_DONTWAIT)
	switch {
	case err == unix.EAGAIN, err == unix.EINTR:
		return 0, errWouldBlock
	case err != nil:
		return 0, os.NewSyscallError("recvmsg", err)
	case n == 0:
		return 0, io.EOF
	case n < len(p):
		s.share = 0 // the socket is empty, so save the call that would find that out
	default:
		s.share -= n
	}
	return n, nil
}

// Close also ends the calls that wait for the socket.
func (s *loopSocket) Close() error {
	_ = control(s, func(fd int) error { return unix.Shutdown(fd, unix.SHUT_RDWR) }) // fails if the connection is already lost
	return s.File.Close()
}

// SetWriteDeadline serves crypto/tls, which limits the time for its last alert.
func (s *loopSocket) SetWriteDeadline(t time.Time) error {
	timeout := unix.NsecToTimeval(int64(max(time.Until(t), time.Millisecond)))
	return control(s, func(fd int) error { return unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_SNDTIMEO, &timeout) })
}

func (s *loopSocket) LocalAddr() net.Addr  { return s.local }
func (s *loopSocket) RemoteAddr() net.Addr { return s.remote }
