//go:build e2e

package cluster

import (
	"errors"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
)

// TestRequestsToFencedBrokerFail: a request does not wait for a broker that keeps its connections open after it was fenced.
func TestRequestsToFencedBrokerFail(t *testing.T) {
	t.Parallel()
	paused, err := net.Listen("tcp", "127.0.0.1:0") // its kernel accepts connections
	if err != nil {
		t.Fatal(err)
	}
	defer paused.Close()
	c := newRestartable(t, "PLAINTEXT", []string{"broker,controller", "broker"}, longSessions...)
	c.setAll("socket.connection.setup.timeout.ms", "3600000", "socket.connection.setup.timeout.max.ms", "3600000")
	c.set(2, "advertised.listeners", "PLAINTEXT://"+paused.Addr().String())
	c.start(1, 2)
	awaitMetadata(t, c.nodes)
	to, _ := c.nodes[0].control.BrokerNode(2)
	result := make(chan error, 1)
	c.nodes[0].peers.Send(to, "markers", kmsg.NewPtrWriteTxnMarkersRequest(), time.Minute, func(_ kmsg.Response, err error) { result <- err })
	c.stop(2)
	if err := <-result; !errors.Is(err, peer.ErrUnreachable) {
		t.Error(err)
	}
}

// TestDedicatedControllerProbes: it fences a dead broker long before the session expires, without speaking its protocol.
func TestDedicatedControllerProbes(t *testing.T) {
	t.Parallel()
	port, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer port.Close()
	c := newRestartable(t, "PLAINTEXT", []string{"controller", "broker"}, longSessions...)
	c.set(2, "advertised.listeners", "PLAINTEXT://"+port.Addr().String())
	c.start(1, 2)
	_ = port.SetDeadline(time.Now().Add(time.Minute))
	for sent := 1; sent > 0; { // the controller's connection is the one that ends without a request
		conn, err := port.Accept()
		if err != nil {
			t.Fatal(err)
		}
		sent, _ = conn.Read(make([]byte, 1))
		conn.Close()
	}
	port.Close()
	c.kill(2)
	waitFor(t, "a fenced broker", func() bool { b, _ := c.nodes[0].image().Broker(2); return b.Fenced })
}
