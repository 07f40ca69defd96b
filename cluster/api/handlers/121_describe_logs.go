package handlers

import (
	"encoding/json"

	"kserver/cluster/control/recovery"
	"kserver/protocol"
)

// DescribeLogs (key 121), version 0. Kafka has no such request.
//
// Tells a controller that is recovering from a lost quorum where this node's logs end. The arguments are a
// recovery.Request, and the result is a recovery.Report. Each node responds itself, and needs no quorum.
// Brokers serve it on the listeners of clients, so the report has secrets only if mayReadSecrets allows it.
func handle121DescribeLogs(b *Broker, r *Request) {
	var req protocol.DescribeLogsRequest
	if !r.Decode(&req) {
		return
	}
	resp := &protocol.DescribeLogsResponse{}
	var arguments recovery.Request
	if err := decodeArguments(req.Arguments, &arguments); err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
		r.Reply(resp)
		return
	}
	arguments.WithSecrets = r.mayReadSecrets(b)
	report, err := b.DescribeLogs(arguments)
	if err == nil {
		resp.Result, err = json.Marshal(report)
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = int16(protocol.UnknownServerError), new(err.Error())
	}
	r.Reply(resp)
}
