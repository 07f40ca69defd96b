package web

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
)

func TestTooManyHeaderFields(t *testing.T) {
	many := http.Header{}
	for i := range 1000 {
		many.Add(fmt.Sprint("X", i), "")
	}
	for name, r := range map[string]*http.Request{
		"different": {Header: many},
		"repeated":  {Header: http.Header{"X": make([]string, 1000)}},
		"trailer":   {Trailer: many},
	} {
		w := httptest.NewRecorder()
		if guard(Config{}, http.NotFoundHandler()).ServeHTTP(w, r); w.Code != http.StatusRequestHeaderFieldsTooLarge {
			t.Errorf("%s: status %d", name, w.Code)
		}
	}
}

// pipeListener accepts the pipes that are sent to it.
type pipeListener struct {
	pipes chan net.Conn
	close func()
}

func (l pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-l.pipes; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error   { l.close(); return nil }
func (l pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

// servePipes starts a server in a synctest bubble. Its handler answers /wait when the request is canceled.
func servePipes(t *testing.T, scheme string, config *tls.Config) (_ *Server, dial func() net.Conn) {
	s, _ := Listen(nil, 100)
	pipes := make(chan net.Conn)
	s.listeners = []listener{{pipeListener{pipes, sync.OnceFunc(func() { close(pipes) })}, scheme}}
	s.Serve(Config{Logger: slog.New(slog.DiscardHandler), TLS: config}, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/wait" {
			<-r.Context().Done()
		}
		if (r.TLS != nil && r.TLS.HandshakeComplete) != (scheme == "https") {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	t.Cleanup(func() { s.Close() })
	return s, func() net.Conn {
		client, server := net.Pipe()
		t.Cleanup(func() { client.Close() })
		pipes <- server
		return client
	}
}

func testTLS() *tls.Config {
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	return &tls.Config{Certificates: s.TLS.Certificates, SessionTicketsDisabled: true}
}

// handshakeRecord is a full TLS record with the start of a handshake message of 64 KiB.
var handshakeRecord = "\x16\x03\x01\x40\x00\x01\x00\xff\xff" + strings.Repeat("x", 0x4000-4)

func TestLongHandshakeIsRefused(t *testing.T) {
	config := testTLS()
	synctest.Test(t, func(t *testing.T) {
		s, dial := servePipes(t, "https", config)
		conn := dial()
		go io.WriteString(conn, strings.Repeat(handshakeRecord, 3))
		go io.Copy(io.Discard, conn)
		if synctest.Wait(); s.connections.Load() != 0 {
			t.Error("the connection is open")
		}
	})
}

// At the limit, the connections that hold much memory are closed in any state, and ordinary ones are served.
func TestHeaderMemoryIsBounded(t *testing.T) {
	const start, limit, clients = "POST / HTTP/1.1\r\nHost: localhost\r\n", 200 << 10, 10
	long, fields, config := strings.Repeat("x", 60<<10), strings.Repeat("a:\n", 1000), testTLS()
	for _, c := range []struct {
		name, scheme, sent string
		raw                bool
	}{
		{name: "long field", scheme: "http", sent: start + "X: " + long},
		{name: "short fields", scheme: "http", sent: start + fields},
		{name: "encrypted fields", scheme: "https", sent: start + fields},
		{name: "fields after a request", scheme: "https", sent: start + "\r\n" + start + fields},
		{name: "fields after a body", scheme: "http", sent: start + "Content-Length: 5000\r\n\r\n" + long[:5000] + start + fields},
		{name: "in the handler", scheme: "http", sent: "POST /wait HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\nX: " + long + "\r\n\r\n"},
		{name: "idle", scheme: "http", sent: "GET /" + long + " HTTP/1.1\r\nHost: localhost\r\n\r\n"},
		{name: "handshake", scheme: "https", raw: true, sent: handshakeRecord[:10<<10]},
		{name: "trailer without a handler", scheme: "http", sent: "OPTIONS * HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n" +
			"TRAILER: " + strings.Repeat("a,", 500) + "\r\n\r\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, dial := servePipes(t, c.scheme, config)
				s.headers.limit = limit
				connect := func(raw bool) net.Conn {
					if c.scheme == "http" || raw {
						return dial()
					}
					return tls.Client(dial(), &tls.Config{InsecureSkipVerify: true})
				}
				ordinary := connect(false)
				fmt.Fprint(ordinary, start)
				for range clients {
					conn := connect(c.raw)
					go io.WriteString(conn, c.sent)
					go io.Copy(io.Discard, conn)
					synctest.Wait()
				}
				if open := s.connections.Load() - 1; open < 1 || open > limit/(48<<10) {
					t.Errorf("%d of %d connections are open", open, clients)
				}
				fmt.Fprint(ordinary, "\r\n")
				if resp, err := http.ReadResponse(bufio.NewReader(ordinary), nil); err != nil || resp.StatusCode != http.StatusOK {
					t.Errorf("the ordinary request: %v, %v", resp, err)
				}
				for meter := range s.headers.sizes {
					defer meter.abort()
				}
			})
		})
	}
}

// Neither bodies nor earlier requests add up.
func TestBusyConnectionStaysOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dial := servePipes(t, "http", nil)
		s.headers.limit = 200 << 10
		conn, body := dial(), strings.Repeat("a\n", 100_000)
		for range 5 {
			fmt.Fprintf(conn, "POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n", len(body))
			fmt.Fprint(conn, body)
			if _, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil {
				t.Fatal(err)
			}
		}
		conn.Close()
		if synctest.Wait(); s.headers.total != 0 || len(s.headers.sizes) != 0 {
			t.Errorf("%d bytes of %d connections are still counted", s.headers.total, len(s.headers.sizes))
		}
	})
}

func TestClientsWithoutTLS(t *testing.T) {
	config := testTLS()
	synctest.Test(t, func(t *testing.T) {
		_, dial := servePipes(t, "https", config)
		plain := dial()
		fmt.Fprint(plain, "GET / HTTP/1.0\r\n\r\n")
		if response, _ := io.ReadAll(plain); !strings.Contains(string(response), "HTTPS server") {
			t.Errorf("the response to plain text: %q", response)
		}
		if _, err := io.ReadAll(dial()); err != nil { // a silent client times out
			t.Error(err)
		}
	})
}
