package handlers

import (
	"bytes"
	"encoding/json"
	"io"

	"kserver/protocol"
	"kserver/protocol/operations"
)

// DescribeStatus (key 125), version 0. Kafka has no such request.
//
// Returns an operations.Status. A broker does not forward the request in an Envelope. It authorizes the
// client and asks the active controller itself, so that it can still respond when there is no controller.
// On a controller listener, only the active controller responds. The request has no arguments.
func handle125DescribeStatus(b *Broker, r *Request) {
	var req protocol.DescribeStatusRequest
	if !r.Decode(&req) {
		return
	}
	if err := decodeArguments(req.Arguments, &struct{}{}); err != nil {
		resp := &protocol.DescribeStatusResponse{}
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
		r.Reply(resp)
		return
	}
	if r.Client.From == Controllers && !b.Control.Leads() {
		r.Reply(Refusal(&req, protocol.NotController))
		return
	}
	b.DescribeStatus(respondOnWorker(b, r, func(s *operations.Status) {
		r.restrictStatus(s)
		image := b.Image()
		for i := range s.Nodes {
			if broker, ok := image.Broker(s.Nodes[i].ID); ok && r.Client.From == Clients {
				e, _ := broker.Endpoint(r.Client.Listener)
				s.Nodes[i].Host, s.Nodes[i].Port = e.Host, int32(e.Port)
			}
		}
		result, err := json.Marshal(s)
		if err != nil {
			panic(err)
		}
		r.Reply(&protocol.DescribeStatusResponse{Result: result})
	}))
}

// decodeArguments decodes the JSON of a private request. It rejects unknown fields, because this release
// could not obey them.
func decodeArguments(arguments []byte, into any) *protocol.Error {
	return decodeArgumentsUpTo(protocol.MaxArgumentsBytes, arguments, into)
}

func decodeArgumentsUpTo(maxBytes int, arguments []byte, into any) *protocol.Error {
	if len(arguments) == 0 {
		return nil
	}
	if len(arguments) > maxBytes {
		return protocol.Errorf(protocol.InvalidRequest, "The arguments are too long: the limit is %d bytes.", maxBytes)
	}
	d := json.NewDecoder(bytes.NewReader(arguments))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		return protocol.Errorf(protocol.InvalidRequest, "Invalid arguments: %v.", err)
	}
	if _, err := d.Token(); err != io.EOF {
		return protocol.Errorf(protocol.InvalidRequest, "Invalid arguments: there is data after the JSON object.")
	}
	return nil
}
