package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// whenAdmitted calls join, at once unless the request is a new member's. That one first waits until no cluster link finds its group
// in use at the source, or gets the response of refuse. The request must be asynchronous.
func (r *Request) whenAdmitted(b *Broker, group string, isNew bool, refuse func(protocol.ErrorCode, *string) kmsg.Response, join func()) {
	if !isNew {
		join()
		return
	}
	b.Links.Admit(group, func(err *protocol.Error) {
		if err != nil {
			r.Reply(refuse(err.Code, new(err.Text())))
		} else {
			join()
		}
	})
}
