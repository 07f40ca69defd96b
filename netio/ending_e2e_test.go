//go:build e2e

package netio

import (
	"context"
	"errors"
	"testing"

	"kserver/internal/testkit"
)

// A peer that is gone, or has stopped reading, does not hold up a shutdown until its timeout.
func TestShutdownGivesUpOnSilentPeers(t *testing.T) {
	t.Parallel()
	for name, peer := range map[string]struct {
		gone  bool
		bytes int
	}{"gone": {true, 200 << 10}, "gone with a full socket": {true, 8 << 20}, "paused": {false, 200 << 10}} {
		t.Run(name, func(t *testing.T) {
			eachBackend(t, func(t *testing.T, b transport) {
				requests := make(chan *Request, 1)
				s := serve(t, b, Config{SendBufferBytes: 1 << 20}, &testHandler{request: func(r *Request) { requests <- r }})
				c := s.dial()
				c.send(nil)
				r := wait(t, requests)
				if peer.gone {
					testkit.DropAllPackets(t, c.tcp)
				}
				onLoop(t, r.Conn().loop, func() {
					r.Response().Write(make([]byte, peer.bytes))
					r.Respond()
				})
				ctx, cancel := context.WithTimeout(t.Context(), halfCloseGrace*3/4)
				defer cancel()
				if err := s.Shutdown(ctx); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// A graceful end waits for the output that is still in the socket. If the socket were closed, the
// client's next request would reset the connection and discard that output.
func TestEndWithUnacknowledgedOutput(t *testing.T) {
	t.Parallel()
	errEnd := errors.New("end")
	for want, end := range map[error]func(*Conn){
		ErrShutDown: func(c *Conn) { c.loop.beginShutdown() },
		errEnd:      func(c *Conn) { c.Finish(errEnd) },
	} {
		t.Run(want.Error(), func(t *testing.T) {
			eachTransport(t, func(t *testing.T, b transport) {
				response := pattern(1, 200<<10)       // more than the client's socket holds, less than both
				request := frame(make([]byte, 2<<20)) // built now, because the server waits only ackTimeout for it
				conns, ends := make(chan *Conn, 1), make(chan error, 1)
				s := serve(t, b, Config{SendBufferBytes: 1 << 20, ReceiveBufferBytes: 128 << 10}, &testHandler{
					closed: func(_ *Conn, err error) { ends <- err },
					request: func(r *Request) {
						conns <- r.Conn()
						r.Response().Write(response)
						r.Respond()
					},
				})
				c := s.dial()
				if err := c.tcp.SetWriteBuffer(128 << 10); err != nil { // so that the sockets cannot hold the request
					t.Fatal(err)
				}
				c.send(nil)
				conn := wait(t, conns)
				eventually(t, "the response is in the socket", func() (ok bool) {
					onLoop(t, conn.loop, func() { ok = !conn.inUse() })
					return ok
				})
				onLoop(t, conn.loop, func() { end(conn) })
				for range 3 { // enough turns to close the socket
					onLoop(t, conn.loop, func() {})
				}
				c.extend()
				if _, err := c.Write(request); err != nil { // completes only if the server reads it
					t.Fatal(err)
				}
				if st := s.Stats(); st.Connections != 1 || st.InputBytes > 1<<20 {
					t.Errorf("%d connections hold %d bytes", st.Connections, st.InputBytes)
				}
				c.expect(response)
				c.expectEnd()
				if err := wait(t, ends); !errors.Is(err, want) {
					t.Errorf("closed with %v", err)
				}
			})
		})
	}
}
