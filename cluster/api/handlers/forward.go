package handlers

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// groupsUnknown is the message for a client if the controller cannot read a protocol.Sender with groups.
const groupsUnknown = "The active controller has refused the request. To apply your groups, it must run kserver 0.10.0 or later."

// forward sends a client's request to the active controller. It responds once this broker's own
// metadata includes the change, so that the client's next request sees it.
func forward(b *Broker, r *Request) {
	req := protocol.NewRequest(r.Key, r.Version)
	if !r.Decode(req) || r.takeLoggers(b, req) {
		return
	}
	if refusal := refuseLocally(b, r, req); refusal != nil {
		r.Reply(refusal)
		return
	}
	envelope := kmsg.NewPtrEnvelopeRequest()
	envelope.RequestData = append(protocol.AppendRequestHeader(nil, r.RequestHeader), r.Body...)
	sender := protocol.Sender{Principal: r.Client.Principal, Groups: r.Client.Groups.Names(), GroupsExpire: r.Client.Groups.Expires()}
	envelope.RequestPrincipal = sender.Append(nil)
	envelope.ClientHostAddress = r.Client.Addr.Addr().Unmap().AsSlice()
	envelope.UnknownTags.Set(forwarderTag, binary.BigEndian.AppendUint32(nil, uint32(b.Configs.NodeID)))
	r.Async()
	b.Control.Ask("forward", envelope, forwardTimeout(b, req), func(response kmsg.Response, err error) {
		if err != nil {
			r.Reply(Refusal(req, protocol.RequestTimedOut))
			return
		}
		e := response.(*kmsg.EnvelopeResponse)
		code := protocol.ErrorCode(e.ErrorCode)
		if sender.Groups != nil && (code == protocol.InvalidRequest || code == protocol.PrincipalDeserializationFailure) {
			r.Reply(refusedWith(req, protocol.InvalidRequest, groupsUnknown))
			return
		}
		if protocol.IsPrivate(r.Key) && code == protocol.InvalidRequest { // it does not know the API
			r.Reply(refused(req, protocol.UnsupportedVersion))
			return
		}
		resp, err := unwrap(req, e)
		if err != nil {
			r.Logger.Warn("the controller rejected a forwarded client request",
				"api", protocol.APIName(r.Key), "client", r.Client.Principal, "err", err)
			r.Reply(Refusal(req, protocol.UnknownServerError))
			return
		}
		b.Control.Await(lastChange(e), func(error) {
			r.throttleByResponse(resp)
			r.Reply(resp)
		})
	})
}

// forwardTimeout returns the timeout for a forwarded request: its own, or else the configured default.
func forwardTimeout(b *Broker, req kmsg.Request) time.Duration {
	if t, ok := req.(kmsg.TimeoutRequest); ok {
		return time.Duration(max(t.Timeout(), 0)) * time.Millisecond
	}
	return b.Configs.Network.AnswerTimeout
}

// unwrap extracts the client's response from an Envelope response.
func unwrap(req kmsg.Request, e *kmsg.EnvelopeResponse) (kmsg.Response, error) {
	if code := protocol.ErrorCode(e.ErrorCode); code != protocol.None {
		return nil, &protocol.Error{Code: code}
	}
	b := kbin.Reader{Src: e.ResponseData}
	b.Int32() // the correlation id
	if req.IsFlexible() {
		kmsg.SkipTags(&b)
	}
	if err := b.Complete(); err != nil {
		return nil, fmt.Errorf("response header: %w", err)
	}
	resp := req.ResponseKind()
	resp.SetVersion(req.GetVersion())
	if err := resp.ReadFrom(b.Src); err != nil {
		return nil, fmt.Errorf("response body: %w", err)
	}
	return resp, nil
}

// lastChange returns the metadata offset that the response depends on, or -1 if the controller did
// not send one.
func lastChange(e *kmsg.EnvelopeResponse) int64 {
	offset := int64(-1)
	e.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == changeTag && len(value) == 8 {
			offset = int64(binary.BigEndian.Uint64(value))
		}
	})
	return offset
}

// forwardable limits the forwarded APIs among apis to the versions that the active controller supports too,
// because it gets a client's request unchanged. It modifies apis. If controller is nil, there is no limit.
// The private APIs stay, so that their clients get UNSUPPORTED_VERSION and can say what they need.
func forwardable(apis []protocol.VersionRange, controller map[int16]protocol.VersionRange) []protocol.VersionRange {
	out := apis[:0]
	for _, v := range apis {
		if controller != nil && Lookup(v.Key).Controller && !protocol.IsPrivate(v.Key) {
			theirs, ok := controller[v.Key]
			if v.Min, v.Max = max(v.Min, theirs.Min), min(v.Max, theirs.Max); !ok || v.Min > v.Max {
				continue
			}
		}
		out = append(out, v)
	}
	return out
}
