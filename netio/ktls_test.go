package netio

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"kserver/sendfile"
)

// kernelTLSEnv makes kernel TLS a requirement of the tests. kerneltls.sh sets it.
const kernelTLSEnv = "NETIO_TEST_KERNEL_TLS"

// encrypts reports whether the server encrypts in user space.
func (s *testServer) encrypts() bool {
	small := s.cfg.SendBufferBytes // the kernel doubles it
	return s.tls && (s.kernelTLS() != nil || small > 0 && 2*small < minKernelSendBuffer)
}

func needKernelTLS(t *testing.T) {
	t.Helper()
	if err := KernelTLS(); err != nil {
		if os.Getenv(kernelTLSEnv) != "" {
			t.Fatal(err)
		}
		t.Skipf("no TLS in the kernel: %v", err)
	}
}

// The kernel produces the same TLS records as this package, starting at the given sequence number.
func TestKernelRecords(t *testing.T) {
	t.Parallel()
	needKernelTLS(t)
	for _, suite := range []uint16{tls.TLS_AES_128_GCM_SHA256, tls.TLS_AES_256_GCM_SHA384} {
		t.Run(tls.CipherSuiteName(suite), func(t *testing.T) {
			ln, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer ln.Close()
			peer, err := net.Dial("tcp", ln.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer peer.Close()
			conn, err := ln.Accept()
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			k, err := deriveKeys(suite, pattern(1, 48))
			if err != nil {
				t.Fatal(err)
			}
			const first = 3
			f, err := conn.(*net.TCPConn).File()
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			if err := k.install(int(f.Fd()), first); err != nil {
				t.Fatal(err)
			}
			if _, err := conn.Write([]byte("hello")); err != nil {
				t.Fatal(err)
			}
			if err := sendAlert(int(f.Fd()), alertWarning, alertCloseNotify); err != nil {
				t.Fatal(err)
			}
			aead, err := k.aead()
			if err != nil {
				t.Fatal(err)
			}
			for i, want := range []string{"hello\x17", "\x01\x00\x15"} { // with their content types
				record := make([]byte, recordHeadBytes+len(want)+aead.Overhead())
				if _, err := io.ReadFull(peer, record); err != nil {
					t.Fatal(err)
				}
				got, err := aead.Open(nil, k.nonce(first+uint64(i)), record[recordHeadBytes:], record[:recordHeadBytes])
				if err != nil || string(got) != want {
					t.Errorf("record %d is %q (%v), want %q", i, got, err, want)
				}
			}
		})
	}
}

// With kernel TLS, large file ranges are sent with sendfile, and this process encrypts nothing.
func TestKernelTLS(t *testing.T) {
	t.Parallel()
	needKernelTLS(t)
	eachTLS(t, func(t *testing.T, b transport) {
		src := newSource(t, 1, 4<<20, true)
		lengths := []int{100, sendfile.MultiCopyThreshold, sendfile.MaxWindow + 5, 2 << 20}
		s := serve(t, b, Config{}, &testHandler{request: func(r *Request) {
			for _, n := range lengths {
				r.Response().Write([]byte("head"))
				r.Response().File(src, 10, n)
			}
			r.Respond()
		}})
		c := s.dial()
		c.send(nil)
		var want []byte
		for _, n := range lengths {
			want = append(append(want, "head"...), src.data[10:10+n]...)
		}
		if got := c.receive(); !bytes.Equal(got, want) {
			t.Errorf("answer %s, want %s", brief(got), brief(want))
		}
		onLoop(t, s.loops[0], func() {}) // the client may be ahead of the counters
		st := s.Stats()
		t.Logf("bytes by path: sendfile %d, copied %d, encrypted by the kernel %d, by this process %d",
			st.BytesSendfile, st.BytesCopied+st.BytesUnsendable, st.BytesKernelTLS, st.BytesEncrypted)
		if st.BytesSendfile != int64(len(want)-100-4*len("head")) || st.BytesCopied != 100 || st.BytesUnsendable != 0 ||
			st.BytesKernelTLS != int64(lengthBytes+len(want)) || st.BytesEncrypted != 0 {
			t.Errorf("%+v", st)
		}
	})
}

// Sending continues when a socket buffer of any size fills up repeatedly.
func TestFullSockets(t *testing.T) {
	t.Parallel()
	eachTLS(t, func(t *testing.T, b transport) {
		for _, size := range []int{4 << 10, 16 << 10, 20 << 10, 64 << 10} {
			src := newSource(t, 1, 256<<10, true)
			s := serve(t, b, Config{SendBufferBytes: size}, &testHandler{request: func(r *Request) {
				r.Response().Write([]byte("head"))
				r.Response().File(src, 0, len(src.data))
				r.Respond()
			}})
			c := s.dial()
			c.pause = 100 * time.Microsecond
			for range 2 {
				c.send(nil)
				c.expect(append([]byte("head"), src.data...))
			}
		}
	})
}

// A stopping server delivers the whole response to a slow client. Kernel TLS would drop the bytes that
// a full socket has not accepted.
func TestShutdownWithSlowReader(t *testing.T) {
	t.Parallel()
	eachTransport(t, func(t *testing.T, b transport) {
		src := newSource(t, 1, 1<<20, true)
		s := serve(t, b, Config{SendBufferBytes: 64 << 10}, &testHandler{request: func(r *Request) {
			r.Response().File(src, 0, len(src.data))
			r.Respond()
		}})
		c := s.dial()
		if err := c.tcp.SetReadBuffer(64 << 10); err != nil {
			t.Fatal(err)
		}
		c.send(nil)
		eventually(t, "the answer has begun", func() bool { return s.Stats().Frames == 1 })
		drained := make(chan error, 1)
		go func() { drained <- s.Shutdown(testContext(t)) }()
		c.expect(src.data)
		if err := wait(t, drained); err != nil {
			t.Error(err)
		}
		c.expectEnd()
	})
}
