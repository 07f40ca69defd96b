package handlers

import (
	"encoding/json"

	"kserver/protocol"
)

// DescribeTakeover (key 123), version 0. Kafka has no such request.
//
// Tells a standby how far this controller is in taking over from Kafka's. There are no arguments, and the result
// is a takeover.Report. Each controller responds itself, and needs no quorum.
func handle123DescribeTakeover(b *Broker, r *Request) {
	var req protocol.DescribeTakeoverRequest
	if !r.Decode(&req) {
		return
	}
	resp := &protocol.DescribeTakeoverResponse{}
	if err := decodeArguments(req.Arguments, &struct{}{}); err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
	} else {
		resp.Result, _ = json.Marshal(b.DescribeTakeover()) // plain values always encode
	}
	r.Reply(resp)
}
