package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// Endpoint types of DescribeCluster (KIP-919).
const (
	endpointBrokers     = 1
	endpointControllers = 2
)

// DescribeCluster (key 60), versions 0-2 (KIP-700).
//
// Returns the cluster id and the live brokers, with their endpoints for the client's listener. On a
// controller listener it returns the controllers instead (KIP-919). Unlike in Metadata, the list may be
// empty: its callers want to know which brokers are fenced, and do not take their connections from it.
// v1 endpoint type; the wrong type gets MISMATCHED_ENDPOINT_TYPE · v2 fenced brokers on request (KIP-1073).
func handle60DescribeCluster(b *Broker, r *Request) {
	req := kmsg.NewPtrDescribeClusterRequest()
	if !r.Decode(req) {
		return
	}
	resp := kmsg.NewPtrDescribeClusterResponse()
	resp.EndpointType, resp.ControllerID = endpointBrokers, -1
	if r.Client.From == Controllers {
		resp.EndpointType = endpointControllers
	}
	if err := checkEndpointType(req, resp.EndpointType); err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
		r.Reply(resp)
		return
	}
	image := b.Image()
	resp.ClusterID = image.ClusterID
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = r.clusterOperations()
	}
	if r.Client.From == Controllers {
		for _, n := range b.Control.Controllers() {
			out := kmsg.NewDescribeClusterResponseBroker()
			out.NodeID, out.Host, out.Port = n.ID, n.Host, n.Port
			resp.Brokers = append(resp.Brokers, out)
		}
		resp.ControllerID = b.Quorum().Leader
		r.Reply(resp)
		return
	}
	resp.ControllerID = b.adminBroker(aliveBrokers(image, r.Client.Listener))
	for _, n := range image.Brokers() {
		e, ok := n.Endpoint(r.Client.Listener)
		if !ok || n.Fenced && !req.IncludeFencedBrokers {
			continue
		}
		out := kmsg.NewDescribeClusterResponseBroker()
		out.NodeID, out.Host, out.Port, out.Rack, out.IsFenced = n.ID, e.Host, int32(e.Port), n.Rack, n.Fenced
		resp.Brokers = append(resp.Brokers, out)
	}
	r.Reply(resp)
}

// checkEndpointType rejects a client that expected a broker but reached a controller, or the reverse.
func checkEndpointType(req *kmsg.DescribeClusterRequest, own int8) *protocol.Error {
	names := map[int8]string{endpointBrokers: "BROKER", endpointControllers: "CONTROLLER"}
	asked := req.EndpointType
	if req.Version == 0 {
		asked = endpointBrokers
	}
	switch {
	case asked == own:
		return nil
	case names[asked] == "":
		return protocol.Errorf(protocol.UnsupportedEndpointType, "Unsupported endpoint type %d", asked)
	case req.Version == 0:
		return protocol.Errorf(protocol.InvalidRequest,
			"The request was sent to an endpoint of type %s, but we wanted an endpoint of type %s", names[own], names[asked])
	}
	return protocol.Errorf(protocol.MismatchedEndpointType,
		"The request was sent to an endpoint of type %s, but we wanted an endpoint of type %s", names[own], names[asked])
}
