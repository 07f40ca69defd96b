package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// InitProducerId (key 22), versions 0-5.
//
// Without a transactional id, it returns a new producer id with epoch 0, ignoring any id in the
// request. With a transactional id, it returns that id's producer id and bumps the epoch. This fences
// the previous producer and aborts its open transaction; until the abort completes, the response is
// CONCURRENT_TRANSACTIONS. A producer id without an epoch, or the reverse, gets INVALID_REQUEST.
// v2 flexible · v3 producer id and epoch of a client that recovers from an error (KIP-360) · v4
// PRODUCER_FENCED · v5 TRANSACTION_ABORTABLE.
func handle22InitProducerID(b *Broker, r *Request) {
	req := kmsg.NewPtrInitProducerIDRequest()
	if !r.Decode(req) {
		return
	}
	resp := kmsg.NewPtrInitProducerIDResponse()
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	if req.Version >= 3 && (req.ProducerID == -1) != (req.ProducerEpoch == -1) {
		resp.ErrorCode = int16(protocol.InvalidRequest)
		r.Reply(resp)
		return
	}
	r.Async()
	if req.TransactionalID != nil {
		b.Transactions.InitProducerID(r.Client.owner(), req, func(resp *kmsg.InitProducerIDResponse) { r.Reply(resp) })
		return
	}
	b.NewProducerID(func(id int64, err error) {
		if resp.ErrorCode = int16(protocol.CodeOf(err)); err == nil {
			resp.ProducerID, resp.ProducerEpoch = id, 0
		}
		r.Reply(resp)
	})
}

// owner names the client's user for limits that users share. Clients that do not authenticate are told
// apart by their address.
func (c *Client) owner() string {
	if c.Principal == protocol.Anonymous {
		return c.Host
	}
	return c.Principal.String()
}
