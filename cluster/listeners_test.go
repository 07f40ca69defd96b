//go:build e2e

package cluster

import (
	"errors"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
	"kserver/protocol"
)

// listener returns the address of one of the broker's listeners.
func (b *Broker) listener(t *testing.T, name string) peer.Node {
	t.Helper()
	i := slices.IndexFunc(b.Listening(), func(l string) bool { return strings.HasPrefix(l, name+"://") })
	if i < 0 {
		t.Fatalf("%s is not among %q", name, b.Listening())
	}
	host, port, err := net.SplitHostPort(strings.TrimPrefix(b.Listening()[i], name+"://"))
	if err != nil {
		t.Fatal(err)
	}
	n, err := strconv.Atoi(port)
	if err != nil {
		t.Fatal(err)
	}
	return peer.Node{ID: b.cfg.Broker.NodeID, Host: host, Port: int32(n)}
}

// askNode sends a request to a node and waits for the response.
func askNode(t *testing.T, to peer.Node, req kmsg.Request) (resp kmsg.Response, err error) {
	t.Helper()
	c := peer.New(peer.Config{ClientID: "test"})
	defer c.Close()
	answered := make(chan struct{})
	c.Send(to, "test", req, 10*time.Second, func(r kmsg.Response, e error) {
		resp, err = r, e
		close(answered)
	})
	<-answered
	return resp, err
}

// TestControllerListener: brokers and administrators reach the controller on its own listener, which
// does not serve clients.
func TestControllerListener(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "epoll", t.TempDir(), "listeners", "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0")
	defer stopBroker(t, b)
	served := func(listener string) (keys []int16) {
		req := kmsg.NewPtrApiVersionsRequest()
		req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = 4, "test", "1"
		resp, err := askNode(t, b.listener(t, listener), req)
		if err != nil {
			t.Fatal(err)
		}
		for _, k := range resp.(*kmsg.ApiVersionsResponse).ApiKeys {
			keys = append(keys, k.ApiKey)
		}
		return keys
	}
	clients, controllers := served("PLAINTEXT"), served("CONTROLLER")
	for _, c := range []struct {
		api                   kmsg.Key
		clients, atController bool
	}{{kmsg.Produce, true, false}, {kmsg.CreateTopics, true, true}, {kmsg.Key(protocol.KeyRaftMessages), false, false}} {
		if slices.Contains(clients, c.api.Int16()) != c.clients || slices.Contains(controllers, c.api.Int16()) != c.atController {
			t.Errorf("%s: want %t for clients and %t at the controller", protocol.APIName(c.api.Int16()), c.clients, c.atController)
		}
	}

	// A request that a listener does not serve closes the connection, as an unknown request does.
	conn, err := net.Dial("tcp", b.listener(t, "CONTROLLER").Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrMetadataRequest(), 1)); err != nil {
		t.Fatal(err)
	}
	if err := conn.SetReadDeadline(time.Now().Add(10 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if n, err := conn.Read(make([]byte, 1)); n > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("%d bytes, %v; want the end of the connection", n, err)
	}
}
