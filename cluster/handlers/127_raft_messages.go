package handlers

import (
	"errors"
	"fmt"

	"kserver/cluster/quorum"
	"kserver/protocol"
)

// RaftMessages (key 127), version 0. Kafka has no such request.
//
// A voter of the metadata quorum sends others its messages. The answer holds those of the other one that follow from
// them, or says that they come from another cluster (INCONSISTENT_CLUSTER_ID).
func handle127RaftMessages(b *Broker, r *Request) {
	var req protocol.RaftMessagesRequest
	if !r.Decode(&req) {
		return
	}
	if to, ok := quorum.Addressee(req.Messages); ok && to != b.NodeID {
		// Earlier releases do not check whom they have reached. A closed connection makes them resolve the name again.
		r.Close(fmt.Errorf("node %d sends messages of the quorum for node %d to this one", req.From, to))
		return
	}
	r.Client.broker.Store(req.From + 1)
	r.Async()
	b.Control.Receive(&req, func(resp *protocol.RaftMessagesResponse) {
		if resp == nil || resp.ErrorCode != 0 {
			r.Client.broker.Store(0) // the end of this connection says nothing about our node with that id
		}
		if resp == nil {
			r.Close(errOwnRequest)
			return
		}
		r.Reply(resp)
	})
}

var errOwnRequest = errors.New("the request comes from this node itself")
