package netio

import (
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"kserver/internal/testkit"
	"kserver/internal/testkit/heaptest"
)

// secure starts TLS on top of below, a connection to the server.
func (c *client) secure(below net.Conn, config *tls.Config) {
	c.t.Helper()
	conn := tls.Client(below, config)
	if err := conn.Handshake(); err != nil {
		c.t.Fatal(err)
	}
	c.Conn = conn
}

// dialPlain connects without TLS, even to a TLS listener.
func (s *testServer) dialPlain() *client {
	plain := *s
	plain.tls = false
	return plain.dial()
}

// The negotiated TLS state is available before the first request.
func TestTLSState(t *testing.T) {
	t.Parallel()
	eachTransport(t, func(t *testing.T, b transport) {
		states := make(chan *tls.ConnectionState, 1)
		s := serve(t, b, Config{}, &testHandler{opened: func(c *Conn) { states <- c.TLS() }})
		if !b.tls {
			s.dial()
			if st := wait(t, states); st != nil {
				t.Errorf("a connection without TLS has %+v", st)
			}
			return
		}
		for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
			config := clientConfig(t)
			config.MaxVersion = version
			c := s.dialPlain()
			c.secure(c.tcp, config)
			c.send([]byte("x"))
			c.expect([]byte("x"))
			if st := wait(t, states); !st.HandshakeComplete || st.Version != version || st.ServerName != "" {
				t.Errorf("%s: %+v", tls.VersionName(version), st)
			}
		}
	})
}

// A configuration selected for one client applies to that client. This one requires a certificate.
func TestTLSConfigForClient(t *testing.T) {
	t.Parallel()
	states := make(chan *tls.ConnectionState, 1)
	s, err := New(Config{Loops: 1}, &testHandler{opened: func(c *Conn) { states <- c.TLS() }})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	a, err := s.Listen("tcp", "127.0.0.1:0", "mutual", &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		config := serverConfig(t)
		config.ClientAuth, config.ClientCAs = tls.RequireAndVerifyClientCert, clientConfig(t).RootCAs
		return config, nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
	ts := &testServer{Server: s, t: t, addr: a.String()}
	config := clientConfig(t)
	c := ts.dial()
	c.secure(c.tcp, config) // TLS 1.3: the client learns of the rejection later
	c.expectEnd()
	eventually(t, "the handshake has failed", func() bool { return s.HandshakeFailures()["client_certificate"] == 1 })
	config.Certificates = []tls.Certificate{certificate(t)}
	c = ts.dial()
	c.secure(c.tcp, config)
	c.send([]byte("x"))
	c.expect([]byte("x"))
	if st := wait(t, states); len(st.VerifiedChains) != 1 || st.PeerCertificates[0].Subject.CommonName != "test" {
		t.Errorf("%+v", st)
	}
}

func TestListenWithoutCertificate(t *testing.T) {
	t.Parallel()
	s, err := New(Config{Loops: 1}, &testHandler{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if _, err := s.Listen("tcp", "127.0.0.1:0", "x", &tls.Config{}); err == nil {
		t.Error("a listener with TLS and without a certificate")
	}
}

// Failed handshakes are counted by cause, the log says what to do, and other clients are still served.
func TestFailedHandshakes(t *testing.T) {
	eachTLS(t, func(t *testing.T, b transport) {
		for cause, tc := range map[string]struct {
			log string
			do  func(c *client)
		}{
			"plaintext": {"security.protocol", func(c *client) {
				c.send([]byte("a request"))
				c.expectEnd()
			}},
			"client_gone": {"disconnected", func(c *client) {
				if _, err := c.Write([]byte{22, 3}); err != nil {
					t.Fatal(err)
				}
				c.endWrites()
			}},
			"timeout": {"in time", func(c *client) { // a first message that never ends
				if _, err := c.Write([]byte{22, 3, 1, 0x40, 0, 1, 0, 0x3f, 0xfc}); err != nil {
					t.Fatal(err)
				}
				for err := error(nil); err == nil; time.Sleep(time.Millisecond) {
					_, err = c.Write([]byte{0})
				}
			}},
			"refused_by_client": {"trust", func(c *client) {
				if err := tls.Client(c.tcp, &tls.Config{ServerName: "127.0.0.1"}).Handshake(); err == nil {
					t.Error("an unknown certificate was accepted")
				}
			}},
			"negotiation": {"handshake failed", func(c *client) {
				config := clientConfig(t)
				config.MinVersion, config.MaxVersion = tls.VersionTLS10, tls.VersionTLS10
				if err := tls.Client(c.tcp, config).Handshake(); err == nil {
					t.Error("TLS 1.0 was accepted")
				}
			}},
		} {
			t.Run(cause, func(t *testing.T) {
				var log testkit.Log
				cfg := Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}
				if cause == "timeout" {
					cfg.HandshakeTimeout = 50 * time.Millisecond
				}
				s := serve(t, b, cfg, &testHandler{})
				tc.do(s.dialPlain())
				eventually(t, "the failure is counted", func() bool { return s.HandshakeFailures()[cause] == 1 })
				eventually(t, "the log says so", func() bool { return strings.Contains(log.String(), tc.log) })
				if cause != "timeout" {
					c := s.dial()
					c.send([]byte("x"))
					c.expect([]byte("x"))
				}
				if st := s.Stats(); st.Connections != st.HandshakesDone {
					t.Errorf("%d connections after %d handshakes", st.Connections, st.HandshakesDone)
				}
				eventually(t, "no handshake is under way", func() bool { return s.Stats().Handshakes == 0 })
			})
		}
	})
}

// A load balancer's TCP check ends with FIN or RST before any byte. It is no failed handshake.
func TestPortCheck(t *testing.T) {
	t.Parallel()
	eachTLS(t, func(t *testing.T, b transport) {
		s := serve(t, b, Config{}, &testHandler{})
		for _, linger := range []int{-1, 0} {
			c := s.dialPlain()
			if err := errors.Join(c.tcp.SetLinger(linger), c.tcp.Close()); err != nil {
				t.Fatal(err)
			}
		}
		c := s.dial() // accepted after the checks
		c.send([]byte("x"))
		c.expect([]byte("x"))
		eventually(t, "no handshake is under way", func() bool { return s.Stats().Handshakes == 0 })
		for cause, n := range s.HandshakeFailures() {
			if n != 0 {
				t.Errorf("%d failures with cause %s", n, cause)
			}
		}
	})
}

// A TLS client on a plaintext port is detected by the length of its first frame.
func TestTLSClientAtPlaintextPort(t *testing.T) {
	t.Parallel()
	eachBackend(t, func(t *testing.T, b transport) {
		closed := make(chan error, 1)
		s := serve(t, b, Config{}, &testHandler{closed: func(_ *Conn, err error) { closed <- err }})
		if err := tls.Client(s.dial(), clientConfig(t)).Handshake(); err == nil {
			t.Error("a port without TLS did a handshake")
		}
		if err := wait(t, closed); !errors.Is(err, ErrFrameTooLarge) {
			t.Errorf("closed with %v", err)
		}
	})
}

// Clients that connect and send nothing fill all handshake slots, but lose them to a client that makes
// progress.
func TestSilentClientsMakeRoom(t *testing.T) {
	eachTLS(t, func(t *testing.T, b transport) {
		s := serve(t, b, Config{MaxHandshakes: 3}, &testHandler{})
		onLoop(t, s.loops[0], func() { s.handshakes.stallTimeout = time.Millisecond })
		for range 10 {
			s.dialPlain()
		}
		c := s.dial()
		c.send([]byte("x"))
		c.expect([]byte("x"))
		if st := s.Stats(); st.HandshakesFull == 0 || st.Handshakes > 3 {
			t.Errorf("%d handshakes under way, waited %d times", st.Handshakes, st.HandshakesFull)
		}
	})
}

// Clients that send a byte now and then also lose their handshake slots.
func TestSlowClientsMakeRoom(t *testing.T) {
	eachTLS(t, func(t *testing.T, b transport) {
		s := serve(t, b, Config{MaxHandshakes: 3, HandshakeTimeout: time.Hour}, &testHandler{})
		onLoop(t, s.loops[0], func() { s.handshakes.stallTimeout = 500 * time.Millisecond })
		var all sync.WaitGroup
		defer all.Wait()
		done := make(chan struct{})
		defer close(done)
		for range 3 {
			c := s.dialPlain()
			all.Go(func() {
				for next := []byte{22, 3, 1, 0x40, 0}; ; next = []byte{1} { // a record header, then its body
					if _, err := c.tcp.Write(next); err != nil {
						return // the client has lost its slot
					}
					select {
					case <-done:
						return
					case <-time.After(20 * time.Millisecond):
					}
				}
			})
		}
		eventually(t, "all places are taken", func() bool { return s.Stats().Handshakes == 3 })
		c := s.dial()
		c.send([]byte("x"))
		c.expect([]byte("x"))
	})
}

// Closing the server does not wait for handshakes.
func TestCloseDuringHandshake(t *testing.T) {
	t.Parallel()
	eachTLS(t, func(t *testing.T, b transport) {
		s := serve(t, b, Config{}, &testHandler{})
		c := s.dialPlain()
		eventually(t, "the handshake has begun", func() bool { return s.Stats().Handshakes == 1 })
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		c.expectEnd()
	})
}

// choppy sends byte by byte. Each byte has its own deadline.
type choppy struct {
	net.Conn
	extend func()
}

func (c choppy) Write(p []byte) (int, error) {
	for i := range p {
		c.extend()
		if _, err := c.Conn.Write(p[i : i+1]); err != nil {
			return i, err
		}
	}
	return len(p), nil
}

// TLS records may arrive in pieces of any size. crypto/tls resumes after a short read, and the partial
// record that it buffers is charged to the budget.
func TestRecordsArriveInPieces(t *testing.T) {
	t.Parallel()
	eachTLS(t, func(t *testing.T, b transport) {
		s := serve(t, b, Config{HandshakeTimeout: time.Hour, FrameTimeout: -1}, &testHandler{}) // an emulated CPU sends 100 bytes a second
		c := s.dialPlain()
		c.secure(choppy{c.tcp, c.extend}, clientConfig(t))
		for i := range 5 {
			p := pattern(i, 700*i)
			c.send(p)
			c.expect(p)
		}
		// Send a record header and half of the body.
		if _, err := c.tcp.Write(append([]byte{23, 3, 3, 0x40, 0}, make([]byte, 8<<10)...)); err != nil {
			t.Fatal(err)
		}
		eventually(t, "a part is charged", func() bool { return s.budget.used.Load() == recordHeadBytes+8<<10 })
	})
}

// tap records the bytes that it receives.
type tap struct {
	net.Conn
	mu  sync.Mutex
	got []byte
}

func (c *tap) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.got = append(c.got, p[:n]...)
	return n, err
}

// A clean close sends close_notify, so that the peer can distinguish it from a truncation.
func TestCloseNotify(t *testing.T) {
	t.Parallel()
	eachTLS(t, func(t *testing.T, b transport) {
		s := serve(t, b, Config{}, &testHandler{})
		c := s.dialPlain()
		wire := &tap{Conn: c.tcp}
		config := clientConfig(t)
		config.MaxVersion = tls.VersionTLS12 // where the content type of a record is not encrypted
		c.secure(wire, config)
		c.send([]byte("x"))
		c.expect([]byte("x"))
		wire.got = nil
		if err := s.Shutdown(testContext(t)); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("the end is %v", err)
		}
		if len(wire.got) == 0 || wire.got[0] != 21 {
			t.Errorf("the last record is %x, want an alert", wire.got)
		}
	})
}

// A record that was modified in transit closes the connection, and none of its bytes are delivered.
func TestForgedRecord(t *testing.T) {
	t.Parallel()
	eachTLS(t, func(t *testing.T, b transport) {
		closed := make(chan error, 1)
		s := serve(t, b, Config{}, &testHandler{closed: func(_ *Conn, err error) { closed <- err }})
		c := s.dial()
		if _, err := c.tcp.Write(append([]byte{23, 3, 3, 0, 30}, make([]byte, 30)...)); err != nil {
			t.Fatal(err)
		}
		c.expectEnd()
		if err := wait(t, closed); err == nil || s.Stats().TLSErrors != 1 || s.Stats().Frames != 0 {
			t.Errorf("closed with %v, %+v", err, s.Stats())
		}
	})
}

// An idle connection with TLS holds what crypto/tls keeps: its state, and the buffer of the longest
// record that it has read.
func TestIdleTLSConnectionMemory(t *testing.T) {
	eachTLS(t, func(t *testing.T, b transport) {
		for _, tc := range []struct{ request, most int }{{300, 12 << 10}, {recordBytes, 40 << 10}} {
			s := serve(t, b, Config{}, &testHandler{request: func(r *Request) { r.Respond() }})
			const n = 100
			fds := make([]*os.File, n)
			before := heaptest.InUse()
			for i := range fds {
				c := s.dialPlain()
				c.secure(c.tcp, clientConfig(t))
				c.send(make([]byte, tc.request))
				c.expect(nil)
				// Keep the socket open, but release the client's TLS state.
				f, err := c.tcp.File()
				if err != nil {
					t.Fatal(err)
				}
				fds[i] = f
				c.tcp.Close()
				c.Conn, c.tcp = nil, nil
			}
			per := (heaptest.InUse() - before) / n
			t.Logf("%d bytes of heap per idle connection after a request of %d", per, tc.request)
			if per > int64(tc.most) {
				t.Errorf("%d bytes of heap per idle connection", per)
			}
			for _, f := range fds {
				f.Close()
			}
		}
	})
}
