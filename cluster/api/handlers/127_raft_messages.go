package handlers

import (
	"errors"
	"fmt"

	"kserver/cluster/control/quorum"
	"kserver/protocol"
)

// RaftMessages (key 127), version 0. Kafka has no such request.
//
// Carries Raft messages from one voter of the metadata quorum to another. The response holds the
// messages that the receiver sends back, or INCONSISTENT_CLUSTER_ID if the sender belongs to another
// cluster.
func handle127RaftMessages(b *Broker, r *Request) {
	var req protocol.RaftMessagesRequest
	if !r.Decode(&req) {
		return
	}
	if to, ok := quorum.Addressee(req.Messages); ok && to != b.Configs.NodeID {
		// Closing the connection makes the sender resolve the host name again.
		r.Close(fmt.Errorf("node %d sent Raft messages for node %d to this node", req.From, to))
		return
	}
	r.Client.broker.Store(req.From + 1)
	r.Async()
	b.Control.Receive(&req, func(resp *protocol.RaftMessagesResponse) {
		if resp == nil || resp.ErrorCode != 0 {
			r.Client.broker.Store(0) // if this connection closes, do not suspect our own node with that id
		}
		if resp == nil {
			r.Close(errOwnRequest)
			return
		}
		r.Reply(resp)
	})
}

var errOwnRequest = errors.New("this node sent the request to itself")
