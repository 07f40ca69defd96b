package netio

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"slices"
	"sync"
	"testing"
)

// secrets are the traffic secrets of a client's key log, by label.
type secrets struct {
	mu sync.Mutex
	by map[string][]byte
}

func (s *secrets) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := bytes.Fields(line); len(f) == 3 {
		secret, err := hex.DecodeString(string(f[2]))
		if err != nil {
			return 0, err
		}
		if s.by == nil {
			s.by = make(map[string][]byte)
		}
		s.by[string(f[0])] = secret
	}
	return len(line), nil
}

// recordWriter builds a client's TLS records by hand, for records that crypto/tls does not send.
type recordWriter struct {
	t      *testing.T
	to     io.Writer
	secret []byte
	sent   uint64 // records sent with the current secret
}

func (w *recordWriter) record(kind byte, p []byte) []byte {
	w.t.Helper()
	k, err := deriveKeys(tls.TLS_AES_128_GCM_SHA256, w.secret)
	if err != nil {
		w.t.Fatal(err)
	}
	aead, err := k.aead()
	if err != nil {
		w.t.Fatal(err)
	}
	head := binary.BigEndian.AppendUint16([]byte{23, 3, 3}, uint16(len(p)+1+aead.Overhead()))
	w.sent++
	return aead.Seal(head, k.nonce(w.sent-1), append(bytes.Clone(p), kind), head)
}

// dialRecords connects a client that reads with crypto/tls and writes with a recordWriter.
func (s *testServer) dialRecords() (*client, *recordWriter) {
	c := s.dialPlain()
	config, log := clientConfig(s.t), &secrets{}
	config.KeyLogWriter = log
	c.secure(c.tcp, config)
	return c, &recordWriter{t: s.t, to: c.tcp, secret: log.by["CLIENT_TRAFFIC_SECRET_0"]}
}

func (w *recordWriter) send(records ...[]byte) {
	w.t.Helper()
	if _, err := w.to.Write(slices.Concat(records...)); err != nil {
		w.t.Fatal(err)
	}
}

func (w *recordWriter) request(p []byte) []byte { return w.record(23, frame(p)) }

// update returns a KeyUpdate that requests a reply, and switches to the next traffic keys (RFC 8446, 7.2).
func (w *recordWriter) update() []byte {
	w.t.Helper()
	record := w.record(22, []byte{24, 0, 0, 1, 1})
	secret, err := expandLabel(sha256.New, w.secret, "traffic upd", sha256.Size)
	if err != nil {
		w.t.Fatal(err)
	}
	w.secret, w.sent = secret, 0
	return record
}

// A client may request a key update at any time. User-space TLS responds and continues. Kernel TLS
// keeps its keys, so the connection closes cleanly after the responses to earlier requests.
func TestKeyUpdate(t *testing.T) {
	t.Parallel()
	eachTLS(t, func(t *testing.T, b transport) {
		closed := make(chan error, 1)
		s := serve(t, b, Config{}, &testHandler{closed: func(_ *Conn, err error) { closed <- err }})
		c, w := s.dialRecords()
		w.send(w.request([]byte("before")))
		for i := range 3 {
			w.send(w.update(), w.request(pattern(i, 100)))
		}
		c.expect([]byte("before"))
		if s.kernelTLS() == nil {
			if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
				t.Errorf("the end is %v", err)
			}
			if err := wait(t, closed); !errors.Is(err, ErrKeyUpdate) {
				t.Errorf("closed with %v", err)
			}
			return
		}
		for i := range 3 {
			c.expect(pattern(i, 100))
		}
	})
}

// Java repeats its key update for each record that it reads before the reply. The response is
// completed however many there are, and the connection survives as many as crypto/tls accepts.
func TestKeyUpdatesDuringResponse(t *testing.T) {
	t.Parallel()
	eachTLS(t, func(t *testing.T, b transport) {
		for _, updates := range []int{maxKeyUpdates - 1, 10 * maxKeyUpdates} {
			response, closed := pattern(1, 2<<20), make(chan error, 1)
			s := serve(t, b, Config{SendBufferBytes: 64 << 10}, &testHandler{
				closed:  func(_ *Conn, err error) { closed <- err },
				request: func(r *Request) { r.Response().Write(response); r.Respond() },
			})
			c, w := s.dialRecords()
			w.send(w.request(nil))
			eventually(t, "the response has begun", func() bool { return s.Stats().BytesMemory > 0 })
			var records [][]byte
			for range updates {
				records = append(records, w.update())
			}
			w.send(records...) // so that the server finds them in one read
			c.expect(response)
			if s.encrypts() && updates < maxKeyUpdates {
				w.send(w.request(nil))
				c.expect(response)
				continue
			}
			c.expectEnd()
			if err := wait(t, closed); !errors.Is(err, ErrKeyUpdate) {
				t.Errorf("%d updates: closed with %v", updates, err)
			}
		}
	})
}

// While replies to key updates cannot be sent, the server stops reading, and resumes later.
func TestKeyUpdatesWithFullSocket(t *testing.T) {
	t.Parallel()
	eachTLS(t, func(t *testing.T, b transport) {
		s := serve(t, b, Config{SendBufferBytes: 4 << 10}, &testHandler{request: func(r *Request) {
			r.Response().Write(make([]byte, 1<<20))
			r.Respond()
		}})
		c, w := s.dialRecords()
		w.send(w.request(nil))
		eventually(t, "the socket is full", func() bool { return s.Stats().SocketFull > 0 })
		for _, x := range frame(make([]byte, noticeBytes/20)) { // a reply has 27 bytes
			w.send(w.update(), w.record(23, []byte{x}))
		}
		eventually(t, "reading has paused", func() bool { return s.Stats().ReadPauses > 0 || s.h.closes.Load() > 0 })
		// A crypto/tls client would refuse so many replies in a row, so only the bytes are counted.
		if n, err := io.CopyN(io.Discard, c.tcp, 2<<20); err != nil {
			t.Errorf("%d bytes of two responses: %v", n, err)
		}
	})
}

// useKeys makes the keys of the server's only connection appear to have protected this many bytes.
func (s *testServer) useKeys(sent, received int64) {
	eventually(s.t, "the connection is open", func() bool { return s.h.opens.Load() == 1 })
	onLoop(s.t, s.loops[0], func() {
		keys := &s.loops[0].conns[0].tls.wire.use
		keys.sent, keys.received = sent, received
	})
}

// At the limit of either key, the connection ends after its responses. A key update starts a new count.
func TestKeyLimit(t *testing.T) {
	t.Parallel()
	const near = keyLimitBytes - 5000
	eachTLS(t, func(t *testing.T, b transport) {
		for _, tc := range []struct {
			sent, received int64
			update         bool
		}{{near, 0, false}, {0, near, false}, {near, near, true}} {
			closed := make(chan error, 1)
			s := serve(t, b, Config{}, &testHandler{closed: func(_ *Conn, err error) { closed <- err }})
			if tc.update && !s.encrypts() {
				continue
			}
			c, w := s.dialRecords()
			s.useKeys(tc.sent, tc.received)
			if tc.update {
				w.send(w.update())
			}
			for _, n := range []int{100, 10_000} {
				w.send(w.request(pattern(n, n)))
				c.expect(pattern(n, n))
			}
			if tc.update {
				w.send(w.request(nil))
				c.expect(nil)
				continue
			}
			c.expectEnd()
			if err := wait(t, closed); !errors.Is(err, ErrKeyLimit) {
				t.Errorf("%+v: closed with %v", tc, err)
			}
		}
	})
}

// A client that expects no responses would not repeat a lost request. It gets close_notify, and all
// that it sends until it closes is still delivered.
func TestKeyLimitWithoutResponses(t *testing.T) {
	t.Parallel()
	eachTLS(t, func(t *testing.T, b transport) {
		closed := make(chan error, 1)
		s := serve(t, b, Config{}, &testHandler{
			closed: func(_ *Conn, err error) { closed <- err },
			request: func(r *Request) {
				if string(r.Frame()) == "metadata" {
					echo(r)
				} else {
					r.NoResponse()
				}
			},
		})
		c := s.dial()
		s.useKeys(0, keyLimitBytes-5000)
		for range 10 {
			c.send(make([]byte, 1000))
		}
		c.expectEnd()
		c.send([]byte("metadata"))
		for range 10 {
			c.send(make([]byte, 1000))
		}
		c.tcp.Close()
		if err := wait(t, closed); !errors.Is(err, ErrKeyLimit) || s.Stats().Frames != 21 {
			t.Errorf("closed with %v after %d of 21 requests", err, s.Stats().Frames)
		}
	})
}

// The kernel must continue at the right sequence number, because session tickets were sent with the same keys.
func TestRecordsSentBeforeTheKernel(t *testing.T) {
	t.Parallel()
	for _, tickets := range []bool{true, false} {
		for _, mutual := range []bool{true, false} {
			server, client, log := serverConfig(t), clientConfig(t), &secrets{}
			server.SessionTicketsDisabled = !tickets
			if mutual {
				server.ClientAuth, client.Certificates = tls.RequireAnyClientCert, []tls.Certificate{certificate(t)}
			}
			client.KeyLogWriter = log
			s, err := New(Config{Loops: 1}, &testHandler{})
			if err != nil {
				t.Fatal(err)
			}
			a, err := s.Listen("tcp", "127.0.0.1:0", "x", server)
			if err != nil {
				t.Fatal(err)
			}
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
			c := (&testServer{Server: s, t: t, addr: a.String()}).dial()
			wire := &tap{Conn: c.tcp}
			c.secure(wire, client)
			c.send([]byte("x"))
			c.expect([]byte("x"))
			k, err := deriveKeys(c.Conn.(*tls.Conn).ConnectionState().CipherSuite, log.by["SERVER_TRAFFIC_SECRET_0"])
			if err != nil {
				t.Fatal(err)
			}
			want := uint64(1) // the answer
			if tickets {
				want = 2
			}
			if n, err := k.nextSequence(lastRecord(wire.got)); n != want || err != nil {
				t.Errorf("tickets %v, mutual %v: the answer is record %d (%v), want %d", tickets, mutual, n, err, want)
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// Key updates cost the loop time that no share of a turn accounts for, so their rate is limited.
func TestKeyUpdateFlood(t *testing.T) {
	t.Parallel()
	eachTLS(t, func(t *testing.T, b transport) {
		closed := make(chan error, 1)
		s := serve(t, b, Config{}, &testHandler{closed: func(_ *Conn, err error) { closed <- err }})
		c, w := s.dialRecords()
		var records []byte
		for _, x := range frame(make([]byte, 1000)) {
			for range maxKeyUpdates - 1 {
				records = append(records, w.update()...)
			}
			records = append(records, w.record(23, []byte{x})...)
		}
		go io.Copy(io.Discard, c.tcp)
		_, _ = c.tcp.Write(records) // the server may close first
		if err := wait(t, closed); !errors.Is(err, ErrKeyUpdate) || s.Stats().Frames > 0 {
			t.Errorf("closed with %v after %d frames", err, s.Stats().Frames)
		}
	})
}

// A request without a response does not cost an earlier request its response.
func TestKeyLimitWithMixedAcks(t *testing.T) {
	t.Parallel()
	eachTLS(t, func(t *testing.T, b transport) {
		pending := make(chan *Request, 1)
		s := serve(t, b, Config{}, &testHandler{request: func(r *Request) {
			if string(r.Frame()) == "all" {
				r.Keep()
				pending <- r
				return
			}
			r.NoResponse()
		}})
		c := s.dial()
		s.useKeys(0, keyLimitBytes-500)
		c.send([]byte("zero"))
		c.send([]byte("all"))
		r := wait(t, pending)
		c.send(make([]byte, 1000))
		eventually(t, "the limit is reached", func() bool { return s.Stats().Frames == 3 })
		onLoop(t, r.Conn().loop, func() { echo(r) })
		c.expect([]byte("all"))
		c.expectEnd()
	})
}
