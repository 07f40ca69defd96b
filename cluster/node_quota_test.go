//go:build e2e

package cluster

import (
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// TestQuotaSparesNodes: a request quota that is used up throttles a client, but not the requests of a node.
func TestQuotaSparesNodes(t *testing.T) {
	t.Parallel()
	asController, asBroker := dedicatedSettings(t)
	controller, _ := startNode(t, 1, asController...)
	broker, _ := startNode(t, 2, asBroker...)
	setQuota(t, client(t, broker), "request_percentage", 1e-9)
	throttled := func(req kmsg.Request) bool {
		conn, err := net.Dial("tcp", controller.controllerAddress())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		c, resp := &rawConn{conn, t}, req.ResponseKind()
		c.send(1, req)
		c.receive(1, resp)
		ms, _ := resp.(kmsg.ThrottleResponse).Throttle()
		return ms > 0
	}
	waitFor(t, "a throttled client", func() bool { return throttled(kmsg.NewPtrDescribeClientQuotasRequest()) })
	versions := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "kserver", ClientSoftwareVersion: "1"}
	protocol.NodeIdentity{NodeID: 3}.AddTo(&versions.UnknownTags)
	for _, req := range []kmsg.Request{versions, &kmsg.BrokerHeartbeatRequest{BrokerID: 3}, &kmsg.AllocateProducerIDsRequest{BrokerID: 3}} {
		if throttled(req) {
			t.Errorf("%s is throttled", protocol.APIName(req.Key()))
		}
	}
}
