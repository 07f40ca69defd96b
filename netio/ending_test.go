package netio

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"testing"
	"time"

	"kserver/internal/testkit"
)

// Requests delivered before a malformed request get their responses, then the connection closes. Later
// requests are ignored.
func TestFinish(t *testing.T) {
	t.Parallel()
	errBroken := errors.New("broken")
	tooLong := binary.BigEndian.AppendUint32(nil, 1<<31)
	for _, tc := range []struct {
		name  string
		bytes []byte
		want  error
	}{
		{"by the handler", slices.Concat(frame([]byte("good")), frame([]byte("late")), frame([]byte("broken")), frame([]byte("never"))), errBroken},
		{"by its length", slices.Concat(frame([]byte("good")), frame([]byte("late")), tooLong, frame([]byte("never"))), ErrFrameTooLarge},
	} {
		t.Run(tc.name, func(t *testing.T) {
			eachTransport(t, func(t *testing.T, b transport) {
				late, ends, never := make(chan *Request, 1), make(chan error, 1), make(chan struct{}, 1)
				s := serve(t, b, Config{}, &testHandler{
					closed: func(_ *Conn, err error) { ends <- err },
					request: func(r *Request) {
						switch string(r.Frame()) {
						case "late":
							r.Keep()
							late <- r
						case "broken":
							r.NoResponse()
							r.Conn().Finish(errBroken)
						case "never":
							never <- struct{}{}
							echo(r)
						default:
							echo(r)
						}
					},
				})
				c := s.dial()
				if _, err := c.Write(tc.bytes); err != nil {
					t.Fatal(err)
				}
				r := wait(t, late)
				c.expect([]byte("good"))
				onLoop(t, s.loops[0], func() {
					if r.Conn().Closed() {
						t.Error("closed before the answer")
					}
					echo(r)
				})
				c.expect([]byte("late"))
				c.expectEnd()
				if err := wait(t, ends); !errors.Is(err, tc.want) {
					t.Errorf("closed with %v, want %v", err, tc.want)
				}
				if len(never) > 0 {
					t.Error("a frame behind the broken one was delivered")
				}
			})
		})
	}
}

// A frame that arrives too slowly or stalls closes its connection. A frame that arrives fast enough,
// or is complete, never times out.
func TestFrameTimeout(t *testing.T) {
	eachTransport(t, func(t *testing.T, b transport) {
		const limit = 100 * time.Millisecond
		ends := make(chan error, 2)
		s := serve(t, b, Config{FrameTimeout: limit, FrameBytesPerSecond: 1000}, &testHandler{
			closed: func(_ *Conn, err error) { ends <- err },
		})
		fair := s.dial()
		fair.send([]byte("idle between requests"))
		fair.expect([]byte("idle between requests"))
		// The minimum rate is 100 bytes per 100 ms. Send far more at first, then too little.
		slow := s.dial()
		if _, err := slow.Write(frame(make([]byte, 10_000))[:300]); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			if _, err := slow.Write([]byte{0}); err != nil {
				break // closed already
			}
			time.Sleep(limit / 4)
		}
		slow.expectEnd()
		if err := wait(t, ends); !errors.Is(err, ErrFrameTimeout) {
			t.Errorf("closed with %v", err)
		}
		if n := s.Stats().FrameTimeouts; n != 1 {
			t.Errorf("%d counted", n)
		}
		fair.send([]byte("still there"))
		fair.expect([]byte("still there"))
	})
}

// A frame does not time out while an earlier request holds the connection and prevents reading.
func TestFrameTimeoutWhileHeld(t *testing.T) {
	eachTransport(t, func(t *testing.T, b transport) {
		const limit = 20 * time.Millisecond
		held := make(chan *Request, 1)
		s := serve(t, b, Config{FrameTimeout: limit}, &testHandler{request: func(r *Request) {
			if string(r.Frame()) != "hold" {
				echo(r)
				return
			}
			r.Keep()
			r.Hold()
			held <- r
		}})
		c := s.dial()
		whole := frame([]byte("the next one"))
		if _, err := c.Write(append(frame([]byte("hold")), whole[:6]...)); err != nil {
			t.Fatal(err)
		}
		r := wait(t, held)
		late := make(chan bool, 1)
		onLoop(t, s.loops[0], func() { s.loops[0].After(3*limit, func() { late <- r.Conn().Closed(); echo(r) }) })
		if wait(t, late) {
			t.Error("closed while the connection was held")
		}
		c.expect([]byte("hold"))
	})
}

// A connection with many buffered requests does not make another connection wait for all of them.
func TestShareOfATurn(t *testing.T) {
	t.Parallel()
	eachTransport(t, func(t *testing.T, b transport) {
		const many = 4 * shareRequests
		type seen struct {
			conn uint64
			turn uint64
		}
		var order []seen
		s := serve(t, b, Config{MaxPendingRequests: 2 * many}, &testHandler{request: func(r *Request) {
			order = append(order, seen{r.Conn().ID(), r.Conn().loop.turnNo})
			echo(r)
		}})
		c := s.dial()
		var p []byte
		for range many {
			p = append(p, frame([]byte("x"))...)
		}
		if _, err := c.Write(p); err != nil {
			t.Fatal(err)
		}
		for range many {
			c.expect([]byte("x"))
		}
		turns := map[uint64]int{}
		onLoop(t, s.loops[0], func() {
			for _, o := range order {
				turns[o.turn]++
			}
		})
		for turn, n := range turns {
			if n > shareRequests {
				t.Errorf("%d requests in turn %d, want at most %d", n, turn, shareRequests)
			}
		}
	})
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
