package limits

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"kserver/cmd/kbench/process"
	"kserver/cmd/kbench/wire"
)

// Answers is the result of a minimal server that responds from the page cache: one thread, epoll, default socket options, and a short
// header and one sendfile(2) per response. Like the raw driver, its clients discard the bytes in the kernel and send the next request. It
// is the baseline for a broker's CPU per GB.
type Answers struct {
	Connections int `json:"connections"`
	Bytes       int `json:"bytes"` // of one response
	// BytesPerSecond is the rate over all connections.
	BytesPerSecond float64 `json:"bytes_per_second"`
	// CPUPerGB is CPU time of the server's thread per 10^9 bytes, in seconds.
	CPUPerGB float64 `json:"cpu_seconds_per_gb"`
}

// answerKinds are the measured cases: a large fetch and a 300 KB fetch, each with one client and with many.
var answerKinds = []Answers{
	{Connections: 1, Bytes: 1 << 20}, {Connections: 1, Bytes: 300_000}, {Connections: 16, Bytes: 1 << 20}, {Connections: 16, Bytes: 300_000},
}

const (
	answerRequestBytes = 100 // about a fetch request
	answerHeadBytes    = 120 // about the size of a fetch response before its records
)

func (l *Limits) sendfileAnswers(ctx context.Context, dir string, each time.Duration) error {
	return withFile(dir, fileBytes, func(f *os.File) error {
		for _, a := range answerKinds {
			if err := a.measure(ctx, f, each); err != nil {
				return err
			}
			l.SendfileAnswers = append(l.SendfileAnswers, a)
		}
		return nil
	})
}

// measure runs server and clients for the given time and fills in the rates.
func (a *Answers) measure(ctx context.Context, f *os.File, each time.Duration) error {
	ln, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer ln.Close() // a close error loses no data
	s := answerServer{file: int(f.Fd()), bytes: a.Bytes}
	defer s.close()
	var clients []*net.TCPConn
	for range a.Connections {
		c, err := net.Dial("tcp4", ln.Addr().String())
		if err != nil {
			return err
		}
		defer c.Close()
		clients = append(clients, c.(*net.TCPConn))
		if err := s.accept(ln); err != nil {
			return err
		}
	}
	served := make(chan error, 1)
	go func() {
		err := s.run()
		s.close() // unblocks clients that still wait for a response
		served <- err
	}()
	ctx, cancel := context.WithTimeout(ctx, each)
	defer cancel()
	var wg sync.WaitGroup
	var got atomic.Int64
	errs := make([]error, len(clients))
	start := time.Now()
	for i, c := range clients {
		wg.Go(func() {
			errs[i] = askAnswers(ctx, c, answerHeadBytes+a.Bytes, &got)
			_ = c.CloseWrite() // a failed client also closes its side
		})
	}
	wg.Wait()
	elapsed := time.Since(start)
	if err := errors.Join(append(errs, <-served)...); err != nil {
		return err
	}
	a.BytesPerSecond = float64(got.Load()) / elapsed.Seconds()
	a.CPUPerGB = s.cpu.Seconds() / (float64(got.Load()) / 1e9)
	return nil
}

// askAnswers requests and discards responses of n bytes, one at a time, until ctx ends. It does so
// at least once, so that there is a rate to report.
func askAnswers(ctx context.Context, c *net.TCPConn, n int, got *atomic.Int64) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	request, buf := make([]byte, answerRequestBytes), make([]byte, streamBlockBytes)
	for first := true; first || ctx.Err() == nil; first = false {
		if _, err := c.Write(request); err != nil {
			return err
		}
		if _, err := wire.Drop(raw, buf, n); err != nil {
			return err
		}
		got.Add(int64(n - answerHeadBytes))
	}
	return nil
}

// answerServer is one thread with an epoll set.
type answerServer struct {
	file, bytes int
	epoll       int
	conns       []*answerConn
	cpu         time.Duration // of the thread in run
}

// answerConn is a connection with at most one response in progress.
type answerConn struct {
	fd   int
	in   int   // bytes of the request read
	head int   // bytes of the head left
	off  int64 // of the file
	left int   // bytes of the file left
	end  bool  // the client has closed its side
}

// accept accepts the next connection and adds it to the epoll set.
func (s *answerServer) accept(ln net.Listener) error {
	c, err := ln.Accept()
	if err != nil {
		return err
	}
	defer c.Close() // the duplicated descriptor stays open
	raw, err := c.(*net.TCPConn).SyscallConn()
	if err != nil {
		return err
	}
	var fd int
	if controlErr := raw.Control(func(p uintptr) { fd, err = unix.FcntlInt(p, unix.F_DUPFD_CLOEXEC, 0) }); controlErr != nil || err != nil {
		return errors.Join(controlErr, err)
	}
	s.conns = append(s.conns, &answerConn{fd: fd, off: int64(len(s.conns)) << 20 % fileBytes})
	return nil // it is non-blocking, as all of Go's sockets are
}

func (s *answerServer) close() {
	for _, c := range s.conns {
		_ = unix.Close(c.fd)
	}
	s.conns = nil
}

// run serves until every client has closed its side.
func (s *answerServer) run() (err error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	before := process.Thread()
	if s.epoll, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return fmt.Errorf("epoll_create1: %w", err)
	}
	defer func() { err = errors.Join(err, unix.Close(s.epoll)) }()
	for i, c := range s.conns {
		ev := unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLOUT | 1<<31, Fd: int32(i)}
		if err := unix.EpollCtl(s.epoll, unix.EPOLL_CTL_ADD, c.fd, &ev); err != nil {
			return fmt.Errorf("epoll_ctl: %w", err)
		}
	}
	events := make([]unix.EpollEvent, 64)
	for open := len(s.conns); open > 0; {
		n, err := unix.EpollWait(s.epoll, events, -1)
		if err != nil && err != unix.EINTR {
			return fmt.Errorf("epoll_wait: %w", err)
		}
		for _, ev := range events[:max(n, 0)] {
			ended, err := s.serve(s.conns[ev.Fd])
			if err != nil {
				return err
			}
			if ended {
				open--
			}
		}
	}
	s.cpu = process.Thread() - before
	return nil
}

var answerHead [answerHeadBytes]byte

// serve reads and sends until the socket would block. It reports only once that the client has
// closed its side, although more events may follow.
func (s *answerServer) serve(c *answerConn) (ended bool, err error) {
	var request [4 * answerRequestBytes]byte
	for err == nil || err == unix.EINTR { // no event would follow an interruption
		var n int
		switch {
		case c.head > 0:
			n, err = unix.SendmsgN(c.fd, answerHead[:c.head], nil, nil, unix.MSG_MORE|unix.MSG_NOSIGNAL)
			c.head -= max(n, 0)
		case c.left > 0:
			n, err = unix.Sendfile(c.fd, s.file, &c.off, c.left)
			c.left -= max(n, 0)
		default:
			n, err = unix.Read(c.fd, request[:])
			if n == 0 {
				ended, c.end = !c.end, true
				return ended, nil
			}
			c.in += max(n, 0)
			if c.in >= answerRequestBytes {
				c.in, c.head, c.left = c.in-answerRequestBytes, answerHeadBytes, s.bytes
				if c.off+int64(c.left) > fileBytes {
					c.off = 0
				}
			}
		}
	}
	if err == unix.EAGAIN { // the next event resumes the operation
		return false, nil
	}
	return false, fmt.Errorf("serve a response: %w", err)
}
