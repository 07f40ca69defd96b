//go:build e2e

package peer

import (
	"errors"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/testkit"
	"kserver/protocol"
)

// TestSilentHost: a connection whose packets are dropped is replaced. An older one, whose response is only late, is not.
func TestSilentHost(t *testing.T) {
	t.Parallel()
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	c := New(Config{ConnectTimeout: time.Minute, ConnectTimeoutMax: time.Minute})
	defer c.Close()
	// ask sends a request on a new connection. The node calls before, and then responds.
	ask := func(class string, before func(*net.TCPConn)) <-chan error {
		result := make(chan error, 1)
		to := Node{ID: 7, Host: "127.0.0.1", Port: int32(ln.Addr().(*net.TCPAddr).Port)}
		c.Send(to, class, beat(1), time.Minute, func(_ kmsg.Response, err error) { result <- err })
		conn, err := ln.AcceptTCP()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		n := &fakeNode{t: t, known: []protocol.VersionRange{{Key: 12, Max: 3}}, answer: map[int16]func(kmsg.Request) kmsg.Response{
			12: func(r kmsg.Request) kmsg.Response { before(conn); return heartbeat(r) },
		}}
		go n.serve(conn)
		return result
	}
	release := make(chan struct{})
	late := ask("late", func(*net.TCPConn) { <-release })
	for range 2 {
		err := <-ask("cut", func(conn *net.TCPConn) {
			testkit.DropAllPackets(t, conn)
			<-release
		})
		if !errors.Is(err, ErrDisconnected) {
			t.Fatalf("a request to a silent host: %v", err)
		}
	}
	close(release)
	if err := errors.Join(<-late, <-ask("cut", func(*net.TCPConn) {})); err != nil {
		t.Error(err)
	}
}
