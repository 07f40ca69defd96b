package netio

import (
	"crypto/tls"
	"io"
	"net"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// BenchmarkTLSFetch sends responses of 1 MiB from a file in the page cache to one client, which
// discards them without decrypting. Read the MB/cpu-s column: the CPU time is that of the sending
// thread alone. "crypto/tls" is a goroutine that copies the file to a tls.Conn.
//
// go test -bench TLSFetch ./netio
func BenchmarkTLSFetch(b *testing.B) {
	const size = 1 << 20
	for _, backend := range []Backend{BackendEpoll, BackendUring} {
		b.Run(string(backend), func(b *testing.B) {
			src := newSource(b, 1, size, true)
			s, err := New(Config{Backend: backend, Loops: 1}, &testHandler{request: func(r *Request) {
				r.Response().File(fileSource{src}, 0, size)
				r.Respond()
			}})
			if err != nil {
				b.Skip(err)
			}
			defer s.Close()
			a, err := s.Listen("tcp", "127.0.0.1:0", "bench", serverConfig(b))
			if err != nil {
				b.Fatal(err)
			}
			if err := s.Start(); err != nil {
				b.Fatal(err)
			}
			benchFetch(b, a.String(), size, func() time.Duration {
				used := make(chan time.Duration)
				s.loops[0].Post(func() { used <- threadTime(b) })
				return <-used
			})
		})
	}
	b.Run("crypto/tls", func(b *testing.B) {
		src := newSource(b, 1, size, true)
		ln, err := tls.Listen("tcp", "127.0.0.1:0", serverConfig(b))
		if err != nil {
			b.Fatal(err)
		}
		defer ln.Close()
		used, ask := make(chan time.Duration), make(chan struct{})
		go func() {
			runtime.LockOSThread()
			c, err := ln.Accept()
			if err != nil {
				return
			}
			defer c.Close()
			requests := make(chan struct{})
			go func() {
				defer close(requests)
				for {
					if _, err := readFrame(c); err != nil {
						return
					}
					requests <- struct{}{}
				}
			}()
			for {
				select {
				case <-ask:
					used <- threadTime(b)
				case _, ok := <-requests:
					if !ok {
						return
					}
					_, _ = c.Write(frame(nil))
					_, _ = io.Copy(c, io.NewSectionReader(src.file, 0, size))
				}
			}
		}()
		benchFetch(b, ln.Addr().String(), size, func() time.Duration { ask <- struct{}{}; return <-used })
	})
}

// fileSource reads from its file, whereas a memSource copies from memory.
type fileSource struct{ *memSource }

func (s fileSource) ReadAt(p []byte, off int64) (int, error) { return s.file.ReadAt(p, off) }

// threadTime returns the CPU time of the calling thread.
func threadTime(b *testing.B) time.Duration {
	var r unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_THREAD, &r); err != nil {
		b.Error(err)
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// benchFetch requests b.N responses, one at a time. used returns the server's CPU time.
func benchFetch(b *testing.B, addr string, size int, used func() time.Duration) {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		b.Fatal(err)
	}
	defer conn.Close()
	config := clientConfig(b)
	config.ClientSessionCache = nil // no session ticket among the responses
	secure := tls.Client(conn, config)
	if err := secure.Handshake(); err != nil {
		b.Fatal(err)
	}
	f, err := conn.(*net.TCPConn).File()
	if err != nil {
		b.Fatal(err)
	}
	defer f.Close()
	fd, drop := int(f.Fd()), make([]byte, 1<<20)
	// receive discards n bytes, or as many as arrive before the deadline.
	receive := func(n int) (got int) {
		for got < n {
			k, _, err := unix.Recvfrom(fd, drop[:min(len(drop), n-got)], unix.MSG_TRUNC)
			if err == unix.EINTR {
				continue
			}
			if err == unix.EAGAIN {
				return got
			}
			if err != nil || k == 0 {
				b.Fatal(k, err)
			}
			got += k
		}
		return got
	}
	ask := func() {
		if _, err := secure.Write(frame([]byte("x"))); err != nil {
			b.Fatal(err)
		}
	}
	setTimeout := func(tv unix.Timeval) {
		if err := unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &tv); err != nil {
			b.Fatal(err)
		}
	}
	setTimeout(unix.Timeval{Usec: 500_000})
	records := 0 // bytes per response
	for range 3 {
		ask()
		records = receive(2 * size)
	}
	setTimeout(unix.Timeval{Sec: 60})
	fetch := func() {
		ask()
		if got := receive(records); got != records {
			b.Fatalf("%d bytes of %d", got, records)
		}
	}
	for range 50 {
		fetch()
	}
	before := used()
	b.ResetTimer()
	for range b.N {
		fetch()
	}
	b.StopTimer()
	b.ReportMetric(float64(b.N)*float64(size)/1e6/(used()-before).Seconds(), "MB/cpu-s")
}
