package netio

import (
	"net"
	"testing"
)

// The connections of one address, and those of one listener, are spread over the loops, although
// other connections have left one loop with fewer.
func TestPlacement(t *testing.T) {
	t.Parallel()
	eachBackend(t, func(t *testing.T, b transport) {
		opened := make(chan *Conn, 1)
		s := serve(t, b, Config{Loops: 2}, &testHandler{opened: func(c *Conn) { opened <- c }}, "replication")
		dial := func(from byte, to string) *Conn {
			c, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, from)}}).Dial("tcp", to)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { c.Close() })
			return wait(t, opened)
		}
		for range 20 {
			dial(1, s.addr)
		}
		onLoop(t, s.loops[1], func() {
			for _, c := range s.loops[1].conns {
				c.Close(nil)
			}
		})
		eventually(t, "one loop is empty", func() bool { return s.Stats().Connections == 10 })
		if dial(2, s.more["replication"]).loop == dial(3, s.more["replication"]).loop {
			t.Error("the only two connections of a listener share a loop")
		}
		if first := dial(4, s.addr); dial(4, s.addr).loop == first.loop {
			t.Error("the only two connections of an address share a loop")
		}
		if dial(5, s.addr).loop != s.loops[1] || dial(6, s.addr).loop != s.loops[1] {
			t.Error("new addresses do not go to the loop with fewer connections")
		}
	})
}
