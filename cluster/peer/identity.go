package peer

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// A host name may resolve to the wrong node, for example when pods swap addresses and DNS is stale. So each new
// connection is verified before it carries a request, with the best method that the remote end supports:
//
//	kserver                      protocol.NodeIdentity in ApiVersions, before the login
//	Kafka 4.4                    ApiVersions version 5 (KIP-1242)
//	earlier Kafka                DescribeCluster and DescribeConfigs, as far as ACLs allow them
//
// An id that either end does not know is not compared.

// WrongNodeError means that the node at an address is not the expected node.
type WrongNodeError struct {
	// NodeID is the id of the node that responded, or -1 if unknown.
	NodeID int32
	// OtherCluster is its cluster id, if that is known to differ from this node's.
	OtherCluster string
}

func (e *WrongNodeError) Error() string {
	switch {
	case e.OtherCluster != "":
		return fmt.Sprintf("the node at this address belongs to another cluster (%s)", e.OtherCluster)
	case e.NodeID >= 0:
		return fmt.Sprintf("the node at this address has node id %d", e.NodeID)
	}
	return "the node at this address has a different node id or cluster id"
}

// roundTripper sends a request on a connection and returns the response.
type roundTripper func(kmsg.Request) (kmsg.Response, error)

// checkIdentity compares the identity that a node reports with the expected node.
func (l *lane) checkIdentity(other protocol.NodeIdentity) error {
	own := l.p.cfg.ClusterID()
	otherNode := l.to.ID >= 0 && other.NodeID >= 0 && other.NodeID != l.to.ID
	otherCluster := own != "" && other.ClusterID != "" && other.ClusterID != own
	switch {
	case otherCluster && (otherNode || !l.p.cfg.CarriesClusterID(l.class)):
		return &WrongNodeError{NodeID: other.NodeID, OtherCluster: other.ClusterID}
	case otherNode:
		return &WrongNodeError{NodeID: other.NodeID}
	}
	return nil
}

// verifyNode verifies a node that sent no protocol.NodeIdentity. It runs after authentication, because
// Kafka allows only one request before that.
func (l *lane) verifyNode(known versions, ask roundTripper) error {
	own := l.p.cfg.ClusterID()
	l.verifyAgain = own == ""
	if l.to.ID >= 0 && known[protocol.KeyApiVersions].Max >= expectingVersion {
		if own == "" {
			return nil // the node id cannot be checked without the cluster id
		}
		// A node with a new disk has no cluster id either. It must be reachable so that it can learn the
		// id.
		for _, clusterID := range []string{own, ""} {
			if is, err := l.isNodeOf(clusterID, ask); is || err != nil {
				return err
			}
		}
		wrong := &WrongNodeError{NodeID: -1}
		if other, _ := describeCluster(known, ask); other != own { // only for the message
			wrong.OtherCluster = other
		}
		return wrong
	}
	if own != "" {
		other, err := describeCluster(known, ask)
		if err = cmp.Or(err, l.checkIdentity(protocol.NodeIdentity{NodeID: -1, ClusterID: other})); err != nil {
			return err
		}
	}
	return l.checkByConfigs(known, ask)
}

// expectingVersion is the first version of ApiVersions that names the expected node and cluster.
const expectingVersion = 5

// isNodeOf asks the remote end whether it is the expected node of the given cluster.
func (l *lane) isNodeOf(clusterID string, ask roundTripper) (bool, error) {
	req := l.versionsRequest(expectingVersion)
	req.ClusterID, req.NodeID = &clusterID, l.to.ID
	resp, err := ask(req)
	return err == nil && firstError(resp) != protocol.RebootstrapRequired, err
}

// describeCluster returns the cluster id of the remote end, or "" if it does not report one.
func describeCluster(known versions, ask roundTripper) (string, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.Version = 1
	if _, broker := known[int16(kmsg.Metadata)]; !broker {
		req.EndpointType = 2 // controllers (KIP-919)
	}
	if known.choose(req) != nil {
		return "", nil
	}
	resp, err := ask(req)
	if err != nil {
		return "", err
	}
	return resp.(*kmsg.DescribeClusterResponse).ClusterID, nil
}

// checkByConfigs verifies the node id with DescribeConfigs. A Kafka node describes only its own
// configs, and returns INVALID_REQUEST for another node id.
func (l *lane) checkByConfigs(known versions, ask roundTripper) error {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Version = 4
	req.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(l.to.ID)), ConfigNames: []string{"node.id"}},
	}
	if l.to.ID < 0 || known.choose(req) != nil {
		return nil
	}
	resp, err := ask(req)
	if err == nil && firstError(resp) == protocol.InvalidRequest {
		return &WrongNodeError{NodeID: -1}
	}
	return err
}
