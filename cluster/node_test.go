//go:build e2e

package cluster

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/handlers"
	"kserver/cluster/peer"
	"kserver/cluster/peer/peertest"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	"kserver/internal/testkit/slowtest"
	"kserver/protocol"
)

func anonymous(a handlers.Audience) *handlers.Client {
	return &handlers.Client{From: a, Addr: netip.MustParseAddrPort("127.0.0.1:1"), Listener: "PLAINTEXT", Principal: protocol.Anonymous}
}

// startWithoutSockets starts three nodes whose network and disks are in memory, so they can run in a synctest bubble.
func startWithoutSockets(t *testing.T) ([]*Node, *peertest.Network) {
	slowtest.SkipIfShort(t)
	network := peertest.NewNetwork(clock.System, 1)
	nodes := make([]*Node, 3)
	for i := range nodes {
		id := int32(i + 1)
		cfg := parseSettings(t, "node.id", fmt.Sprint(id), "log.dirs", "/data", "controller.quorum.voters", "1@one:1,2@two:1,3@three:1")
		var err error
		connect := func() peer.Pool {
			return network.Join(id, func(req kmsg.Request, answer func(kmsg.Response)) {
				nodes[i].Requests().Serve(req, anonymous(handlers.Controllers), answer)
			})
		}
		nodes[i], err = newNode(Config{Broker: cfg, FS: vfs.NewMem(), DisableWarm: true, Logger: logger(t, id)}, connect, Environment{
			Endpoints: map[string]handlers.Endpoint{"PLAINTEXT": {Host: fmt.Sprint("node-", id), Port: 9092}},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := nodes[i].Close(); err != nil {
				t.Error(err)
			}
		})
	}
	var joining sync.WaitGroup
	for _, n := range nodes {
		joining.Go(func() {
			if err := n.Join(context.Background()); err != nil {
				t.Error(err)
			}
		})
	}
	joining.Wait()
	return nodes, network
}

// TestNodesWithoutSockets: nodes in one process form a cluster over an in-memory network.
func TestNodesWithoutSockets(t *testing.T) {
	t.Parallel()
	nodes, _ := startWithoutSockets(t)
	for i, n := range nodes {
		req := kmsg.NewPtrCreateTopicsRequest()
		req.Version, req.TimeoutMillis = 7, 30000
		req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: fmt.Sprint("t", i), NumPartitions: 1, ReplicationFactor: 1}}
		answer := make(chan kmsg.Response, 1)
		n.Requests().Serve(req, anonymous(handlers.Clients), func(resp kmsg.Response) { answer <- resp })
		if got := (<-answer).(*kmsg.CreateTopicsResponse); got.Topics[0].ErrorCode != 0 {
			t.Errorf("%+v", got)
		}
		if _, ok := n.image().Topic(fmt.Sprint("t", i)); !ok {
			t.Errorf("node %d does not see its topic", i+1)
		}
	}
}
