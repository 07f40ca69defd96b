package handlers

import (
	"encoding/json"

	"kserver/cluster/replica"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// DescribeHistory (key 122), version 0. Kafka has no such request.
//
// Returns the operations.History of this broker, from which any console can draw the charts of the whole
// cluster. The history of a topic also needs the Describe permission on that topic.
func handle122DescribeHistory(b *Broker, r *Request) {
	var req protocol.DescribeHistoryRequest
	if !r.Decode(&req) {
		return
	}
	var what operations.DescribeHistory
	err := decodeArguments(req.Arguments, &what)
	if err == nil && what.Topic != "" {
		if _, refused := r.visibleTopic(b.Image(), what.Topic); refused {
			err = errRefusedTopic
		} else if b.Replicas.Unnamed(what.Topic) {
			err = protocol.Errorf(protocol.PolicyViolation, "A broker keeps the history of only %d topics.", replica.MaxNamedTopics)
		}
	}
	if err != nil {
		resp := &protocol.DescribeHistoryResponse{}
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
		r.Reply(resp)
		return
	}
	history := operations.History{Broker: b.Configs.NodeID}
	if what.Topic != "" && b.TopicHistory != nil {
		history = b.TopicHistory(what.Topic)
	} else if b.History != nil {
		history = b.History()
	}
	result, failed := json.Marshal(history)
	if failed != nil {
		panic(failed)
	}
	r.Reply(&protocol.DescribeHistoryResponse{Result: result})
}
