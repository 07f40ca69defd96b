package netio

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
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

// next switches to the next traffic keys (RFC 8446, 7.2).
func (w *recordWriter) next() {
	w.t.Helper()
	secret, err := expandLabel(sha256.New, w.secret, "traffic upd", sha256.Size)
	if err != nil {
		w.t.Fatal(err)
	}
	w.secret, w.sent = secret, 0
}

// A client may request a key update at any time. User-space TLS responds and continues. Kernel TLS
// keeps its keys, so the connection closes cleanly after the responses to earlier requests.
func TestKeyUpdate(t *testing.T) {
	eachTLS(t, func(t *testing.T, b transport) {
		closed := make(chan error, 1)
		s := serve(t, b, Config{}, &testHandler{closed: func(_ *Conn, err error) { closed <- err }})
		c := s.dialPlain()
		config, log := clientConfig(t), &secrets{}
		config.KeyLogWriter = log
		c.secure(c.tcp, config)
		w := &recordWriter{t: t, secret: log.by["CLIENT_TRAFFIC_SECRET_0"]}
		const data, handshake = 23, 22
		out := w.record(data, frame([]byte("before")))
		for i := range 3 {
			out = append(out, w.record(handshake, []byte{24, 0, 0, 1, 1})...) // KeyUpdate, update_requested
			w.next()
			out = append(out, w.record(data, frame(pattern(i, 100)))...)
		}
		if _, err := c.tcp.Write(out); err != nil {
			t.Fatal(err)
		}
		c.expect([]byte("before"))
		if s.kernelTLS() == nil {
			if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
				t.Errorf("the end is %v", err)
			}
			if err := wait(t, closed); !errors.Is(err, errKeyUpdate) {
				t.Errorf("closed with %v", err)
			}
			return
		}
		for i := range 3 {
			c.expect(pattern(i, 100))
		}
	})
}

// The kernel must continue at the right sequence number, because session tickets were sent with the same keys.
func TestRecordsSentBeforeTheKernel(t *testing.T) {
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
