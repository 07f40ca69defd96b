package handlers

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/link"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// The APIs of cluster links, each with only version 0. Kafka has no such requests. A broker serves the operator's requests
// itself, because a controller may have neither a route to the source nor its credentials.

// LinkNodes (key 112) carries a link.NodeRequest to a broker, or a metadata.LinkChange to the active controller.
func handle112LinkNodes(b *Broker, r *Request) {
	var req protocol.LinkNodesRequest
	switch {
	case !r.Decode(&req):
	case r.Client.From == Clients:
		serveLinks(b, r, &req, link.MaxNodeBytes, b.Links.Serve, nil)
	case len(req.Arguments) > link.MaxNodeBytes:
		r.Reply(Refusal(&req, protocol.InvalidRequest))
	case !b.Control.Leads():
		r.Reply(Refusal(&req, protocol.NotController))
	default:
		r.Async()
		b.Control.Serve(&req, func(resp kmsg.Response) { r.Reply(resp) })
	}
}

// ReadLinkSource (key 113) returns operations.SourceRecords.
func handle113ReadLinkSource(b *Broker, r *Request) {
	var req protocol.ReadLinkSourceRequest
	if !r.Decode(&req) {
		return
	}
	serveLinks(b, r, &req, protocol.MaxArgumentsBytes, func(what *operations.ReadLinkSource, done func(*operations.SourceRecords, error)) {
		if !r.mayReadSource(what.Topic) {
			done(nil, protocol.Errorf(refusedTopic, "Authorization failed."))
			return
		}
		b.Links.Read(what, done)
	}, nil)
}

// AlterLink (key 114) returns operations.LinkAltered. It needs only Alter on the cluster, which also allows changing the ACLs.
func handle114AlterLink(b *Broker, r *Request) {
	var req protocol.AlterLinkRequest
	if r.Decode(&req) {
		serveLinks(b, r, &req, operations.MaxLinkBytes, b.Links.Alter, nil)
	}
}

// DescribeLinks (key 115) returns operations.Links.
func handle115DescribeLinks(b *Broker, r *Request) {
	var req protocol.DescribeLinksRequest
	if r.Decode(&req) {
		serveLinks(b, r, &req, protocol.MaxArgumentsBytes, b.Links.Describe, r.restrictLinks)
	}
}

// serveLinks decodes the arguments of a request, and responds with the result of serve. restrict may be nil.
func serveLinks[A protocol.PrivateAPI, Arguments, Result any](
	b *Broker, r *Request, req *protocol.PrivateRequest[A], maxBytes int,
	serve func(*Arguments, func(*Result, error)), restrict func(*Result),
) {
	var arguments Arguments
	var result *Result
	reply := respondOnWorker(b, r, func(err *protocol.Error) {
		resp := &protocol.PrivateResponse[A]{}
		if resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err); err == nil {
			if restrict != nil {
				restrict(result)
			}
			resp.Result, _ = json.Marshal(result) // plain values always encode
		}
		r.Reply(resp)
	})
	if err := decodeArgumentsUpTo(maxBytes, req.Arguments, &arguments); err != nil {
		reply(err)
		return
	}
	serve(&arguments, func(served *Result, err error) {
		result = served
		reply(link.Refusal(err))
	})
}

// alteredLink describes a request for the audit log.
func alteredLink(what *operations.AlterLink) string {
	text := fmt.Sprint(what.Action, " ", what.Name)
	if what.Settings != nil {
		settings := *what.Settings
		settings.Source = slices.DeleteFunc(settings.Source, func(a string) bool { return strings.Contains(a, "@") }) // refused, and secret
		encoded, _ := json.Marshal(settings)
		return text + " " + string(encoded)
	}
	return strings.Join(append([]string{text}, what.Topics...), " ")
}

// refusedPromotion reports whether resp lists obstacles to a promotion.
func refusedPromotion(resp kmsg.Response) bool {
	var result operations.LinkAltered
	altered, ok := resp.(*protocol.AlterLinkResponse)
	return ok && json.Unmarshal(altered.Result, &result) == nil && result.Obstacles.Total > 0
}
