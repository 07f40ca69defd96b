package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// subscriber is a consumer that joins a group, or may change its subscription. topics is its subscription, or empty if that is not known.
type subscriber struct {
	group  string
	topics []string
	refuse func(protocol.ErrorCode, *string) kmsg.Response
}

// admit calls join, unless a cluster link finds the group in use at its source. The request must be asynchronous.
func (m subscriber) admit(b *Broker, r *Request, join func()) {
	b.Links.Admit(m.group, m.topics, func(err *protocol.Error) {
		if err != nil {
			r.Reply(m.refuse(err.Code, new(err.Text())))
		} else {
			join()
		}
	})
}
