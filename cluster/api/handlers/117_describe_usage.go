package handlers

import (
	"encoding/json"

	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/security/acl"
)

// usageMemory estimates the bytes that a response to DescribeUsage needs.
const usageMemory = 1 << 20

// DescribeUsage (key 117), version 0. Kafka has no such request.
//
// Returns the operations.Usage of this broker. Topics that the client may not describe are not named.
// The request has no arguments.
func handle117DescribeUsage(b *Broker, r *Request) {
	var req protocol.DescribeUsageRequest
	if !r.Decode(&req) {
		return
	}
	if err := decodeArguments(req.Arguments, &struct{}{}); err != nil {
		resp := &protocol.DescribeUsageResponse{}
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
		r.Reply(resp)
		return
	}
	respond := func(rows []operations.UsageRow) {
		for i := range rows {
			rows[i].Client, _ = acl.SplitOrigin(rows[i].Client) // as quotas see it
			rows[i].Topic = r.visibleUsageTopic(rows[i].Topic)
		}
		result, err := json.Marshal(operations.Usage{Rows: rows})
		if err != nil {
			panic(err)
		}
		r.Reply(&protocol.DescribeUsageResponse{Result: result})
	}
	if b.Usage == nil {
		respond(nil)
		return
	}
	r.ChargeMemory(usageMemory)
	b.Usage(respond)
}
