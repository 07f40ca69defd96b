package handlers

import "kserver/protocol"

// SchemaLog (key 119), version 0. Kafka has no such request.
//
// Reads _schemas, or appends to it if it ends at a given position, for the schema registry of another
// broker. Package schemalog defines the arguments and the result.
func handle119SchemaLog(b *Broker, r *Request) {
	var req protocol.SchemaLogRequest
	if !r.Decode(&req) {
		return
	}
	r.Async()
	b.SchemaLog.Serve(&req, func(resp *protocol.SchemaLogResponse) { r.Reply(resp) })
}
