package handlers

import (
	"encoding/binary"
	"net/netip"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// changeTag is the tagged field of an Envelope's answer that holds the offset of the last change of
// the metadata, 8 bytes. Kafka ignores it.
const changeTag = 10000

// askedTag is the tagged field of an Envelope that holds the id of the broker that the client asked, 4
// bytes. Kafka ignores it.
const askedTag = 10001

// Envelope (key 58), version 0 (KIP-590).
//
// A broker that is not the active controller passes on what a client asked for: the client's
// request as it came, who the client is, and its address. The answer is the one for the client.
// NOT_CONTROLLER, also anywhere in that answer, has the broker ask the next controller.
// INVALID_REQUEST is the answer for requests that are malformed, or not the controller's to answer.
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
	principal, principalErr := protocol.ParsePrincipal(req.RequestPrincipal)
	address, isAddress := netip.AddrFromSlice(req.ClientHostAddress)
	api := Lookup(h.Key)
	switch {
	case !b.Control.Leads():
		refuse(protocol.NotController)
		return
	case err != nil || principalErr != nil || !isAddress || api == nil || !api.Controller || api.From&Clients == 0 || !api.Serves(h.Version):
		refuse(protocol.InvalidRequest)
		return
	}
	client := &Client{
		Addr: netip.AddrPortFrom(address, 0), Host: "/" + address.Unmap().String(), Listener: r.Client.Listener,
		From: r.Client.From, Principal: principal,
	}
	inner := NewRequest(h, body, client, r.w, r.Logger)
	inner.Metrics, inner.async, inner.asked = r.Metrics, true, anyBroker
	req.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == askedTag && len(value) == 4 {
			inner.asked = int32(binary.BigEndian.Uint32(value))
		}
	})
	if inner.checked, err = protocol.Check(h.Key, h.Version, body); err != nil {
		refuse(protocol.InvalidRequest) // the connection is the broker's, and has the requests of other clients
		return
	}
	inner.isChecked = true
	inner.ChargeMemory(inner.checked.Memory)
	inner.enclosed = func(answer kmsg.Response) {
		if hasCode(answer, protocol.NotController) {
			refuse(protocol.NotController)
			return
		}
		data, err := protocol.AppendResponse(nil, h.CorrelationID, answer)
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
