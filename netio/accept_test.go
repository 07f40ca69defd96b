package netio

import (
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A burst of connections is accepted over several loop turns, and none is lost.
func TestAcceptsPerTurn(t *testing.T) {
	t.Parallel()
	eachBackend(t, func(t *testing.T, b transport) {
		const many = 5 * acceptShare
		perTurn := map[uint64]int{}
		h := &testHandler{opened: func(c *Conn) { perTurn[c.loop.turnNo]++ }}
		s := serve(t, b, Config{ListenBacklog: 2 * many}, h)
		block := make(chan struct{})
		blocked := make(chan struct{})
		s.loops[0].Post(func() { close(blocked); <-block })
		wait(t, blocked)
		for range many {
			c, err := net.Dial("tcp", s.addr)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
		}
		close(block)
		eventually(t, "all connections are open", func() bool { return h.opens.Load() == many })
		most := make(chan int)
		s.loops[0].Post(func() {
			n := 0
			for _, opened := range perTurn {
				n = max(n, opened)
			}
			most <- n
		})
		if n := <-most; n != acceptShare {
			t.Errorf("%d connections accepted in one turn, want %d", n, acceptShare)
		}
	})
}

// One listener may start accepting early. Clients of the other listeners wait in the backlog until
// Start, or are disconnected when the server closes.
func TestAcceptAhead(t *testing.T) {
	eachBackend(t, func(t *testing.T, b transport) {
		for _, starts := range []bool{true, false} {
			before := openFiles()
			h := &testHandler{request: echo}
			s, err := New(Config{Backend: b.Backend, Loops: 2}, h)
			if err != nil {
				t.Fatal(err)
			}
			dial := func(name string) *client {
				a, err := s.Listen("tcp", "127.0.0.1:0", name, nil)
				if err != nil {
					t.Fatal(err)
				}
				c, err := net.Dial("tcp", a.String())
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { c.Close() })
				return &client{Conn: c, t: t}
			}
			early, late := dial("early"), dial("late")
			late.send([]byte("late"))
			if err := s.Accept("early"); err != nil {
				t.Fatal(err)
			}
			early.send([]byte("early"))
			early.expect([]byte("early"))
			if n := h.opens.Load(); n != 1 {
				t.Errorf("%d connections are open", n)
			}
			if starts {
				if err := s.Start(); err != nil {
					t.Fatal(err)
				}
				late.expect([]byte("late"))
			}
			if err := s.Close(); err != nil {
				t.Error(err)
			}
			early.Close()
			late.Close()
			eventually(t, "descriptors are closed", func() bool { return len(openFiles()) <= len(before) })
		}
	})
}

// Only nearby peers get the fixed send buffer.
func TestSendBufferByRoundTrip(t *testing.T) {
	const size = 12345
	eachBackend(t, func(t *testing.T, b transport) {
		for maxRTT, fixed := range map[time.Duration]bool{0: true, time.Hour: true, time.Nanosecond: false} {
			sizes := make(chan int, 1)
			s := serve(t, b, Config{SendBufferBytes: size, SendBufferMaxRTT: maxRTT}, &testHandler{opened: func(c *Conn) {
				n, _ := unix.GetsockoptInt(c.fd, unix.SOL_SOCKET, unix.SO_SNDBUF)
				sizes <- n
			}})
			s.dial()
			if n := wait(t, sizes); (n == 2*size) != fixed {
				t.Errorf("SendBufferMaxRTT %v: a buffer of %d bytes", maxRTT, n)
			}
		}
	})
}
