package handlers

import (
	"encoding/binary"
	"net/netip"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
	"kserver/security/acl"
)

// changeTag is the tagged field of an Envelope response that holds the offset of the last metadata
// change, 8 bytes. Kafka ignores it.
const changeTag = 10000

// forwarderTag is the tagged field of an Envelope request that holds the id of the forwarding broker, 4
// bytes. Kafka ignores it.
const forwarderTag = 10001

// Envelope (key 58), version 0 (KIP-590).
//
// Forwards a client's request from a broker to the active controller, unchanged, with the client's
// principal, groups and address. The response wraps the response for the client. NOT_CONTROLLER, also
// anywhere in the wrapped response, makes the broker try the next controller. A request that is
// malformed or cannot be forwarded gets INVALID_REQUEST.
func handle58Envelope(b *Broker, r *Request) {
	var req kmsg.EnvelopeRequest
	if !r.DecodeAliased(&req) {
		return
	}
	refuse := func(code protocol.ErrorCode) {
		resp := kmsg.NewPtrEnvelopeResponse()
		resp.ErrorCode = int16(code)
		r.Reply(resp)
	}
	h, body, err := protocol.ParseRequestHeader(req.RequestData)
	sender, senderErr := protocol.ParseSender(req.RequestPrincipal)
	address, isAddress := netip.AddrFromSlice(req.ClientHostAddress)
	api := Lookup(h.Key)
	switch {
	case !b.Control.Leads():
		refuse(protocol.NotController)
		return
	case err != nil || senderErr != nil || !isAddress || api == nil || !api.Controller || api.From&Clients == 0 || !api.Serves(h.Version):
		refuse(protocol.InvalidRequest)
		return
	}
	client := &Client{
		Addr: netip.AddrPortFrom(address, 0), Host: "/" + address.Unmap().String(), Listener: r.Client.Listener,
		From: r.Client.From, Principal: sender.Principal, Groups: acl.NewGroups(sender.Groups, sender.GroupsExpire),
	}
	inner := NewRequest(h, body, client, r.w, r.Logger)
	inner.Metrics, inner.async, inner.forwarder = r.Metrics, true, anyBroker
	req.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == forwarderTag && len(value) == 4 {
			inner.forwarder = int32(binary.BigEndian.Uint32(value))
		}
	})
	if inner.checked, err = protocol.Check(h.Key, h.Version, body); err != nil {
		refuse(protocol.InvalidRequest) // do not close: the connection also carries other clients' requests
		return
	}
	inner.isChecked = true
	inner.ChargeMemory(inner.checked.Memory)
	inner.enclosed = func(response kmsg.Response) {
		if hasCode(response, protocol.NotController) {
			refuse(protocol.NotController)
			return
		}
		data, err := protocol.AppendResponse(nil, h.CorrelationID, response)
		if err != nil {
			refuse(protocol.UnknownServerError)
			return
		}
		resp := kmsg.NewPtrEnvelopeResponse()
		resp.ResponseData = data
		resp.UnknownTags.Set(changeTag, binary.BigEndian.AppendUint64(nil, uint64(b.Control.Offset())))
		r.Reply(resp)
	}
	api.Run(b, inner)
}
