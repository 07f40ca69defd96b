package handlers

import (
	"encoding/json"

	"kserver/cluster/control/controller"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// AlterBalancer (key 124), version 0. Kafka has no such request.
//
// Makes the balancer carry out its plan once, stops that, lets it move the partitions of a topic again, or
// evens out measured traffic. The arguments are an operations.AlterBalancer. A broker whose controller
// does not have the API returns UNSUPPORTED_VERSION.
func handle124AlterBalancer(b *Broker, r *Request) {
	var req protocol.AlterBalancerRequest
	if !r.Decode(&req) {
		return
	}
	respond := func(o controller.BalancerOutcome) {
		resp := &protocol.AlterBalancerResponse{}
		if resp.ErrorCode, resp.ErrorMessage = codeAndMessage(o.Err); o.Plan != nil {
			resp.Result, _ = json.Marshal(o.Plan) // plain values always encode
		}
		r.Reply(resp)
	}
	order, err := balancerOrder(&req)
	if err != nil {
		respond(controller.BalancerOutcome{Err: err})
		return
	}
	b.Controller.AlterBalancer(alterTimeout, order, respondOnWorker(b, r, respond))
}

func balancerOrder(req *protocol.AlterBalancerRequest) (order operations.AlterBalancer, err *protocol.Error) {
	err = decodeArgumentsUpTo(operations.MaxBalancerBytes, req.Arguments, &order)
	return order, err
}
