package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// ifAdmitted returns what a cluster link calls with its verdict on a member of a group: it refuses the request, or calls serve.
// The request must be asynchronous.
func ifAdmitted(r *Request, refusal func(protocol.ErrorCode, *string) kmsg.Response, serve func()) func(*protocol.Error) {
	return func(err *protocol.Error) {
		if err != nil {
			r.Reply(refusal(err.Code, new(err.Text())))
		} else {
			serve()
		}
	}
}
