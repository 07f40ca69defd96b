package handlers

import (
	"encoding/json"

	"kserver/protocol"
	"kserver/protocol/operations"
)

// TakePoint (key 116), version 0. Kafka has no such request.
//
// Does this broker's part in one round of a recovery point, for the broker that takes it. The arguments are an
// operations.TakePoint, and the result is an operations.Obstacle, or null.
func handle116TakePoint(b *Broker, r *Request) {
	var req protocol.TakePointRequest
	if !r.Decode(&req) {
		return
	}
	var what operations.TakePoint
	resp, err := &protocol.TakePointResponse{}, decodeArguments(req.Arguments, &what)
	if resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err); err == nil {
		resp.Result, _ = json.Marshal(b.TakePoint(what)) // strings always encode
	}
	r.Reply(resp)
}
