package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
	"kserver/security/acl"
	"kserver/security/audit"
)

// Audience says by which listeners a request may come.
type Audience uint8

const (
	// Clients are those of the broker's listeners: clients and other brokers.
	Clients Audience = 1 << iota
	// Controllers are those of controller.listener.names: brokers, other controllers and
	// administrators that talk to the controller itself.
	Controllers
	// Everybody is both.
	Everybody = Clients | Controllers
)

// Run answers a request of the row. The connection front calls it, where Mode says.
func (a *API) Run(b *Broker, r *Request) {
	handle := a.Handle
	switch {
	case !a.Controller || b.Control.Leads():
		if b.Authorizer != nil && !r.Client.Own {
			r.access.broker = b
		}
		if b.Audit != nil && a.changes() {
			r.access.changes = b.Audit
		}
	case r.Client.From == Clients:
		handle = forward
		if b.Authorizer != nil && !r.Client.Own {
			r.access.broker, r.access.forwarded = b, true
		}
	default:
		handle = notController
	}
	r.metered(b, handle)
}

// notController tells brokers and administrators to ask another controller.
func notController(_ *Broker, r *Request) {
	req := protocol.NewRequest(r.Key, r.Version)
	if r.Decode(req) {
		r.Reply(Refusal(req, protocol.NotController))
	}
}

// access authorizes a request. Only the files access*.go ask the authorizer, and a handler gets at a
// resource in one of two ways:
//
//   - Decode runs the API's check, which removes every entry that is not authorized. The handler
//     never sees such an entry, and Reply adds its error to the response.
//   - Where entries are not decoded that way (Produce, Fetch) or are not all in the request (all
//     topics, a session), the handler uses a lookup of access_lookup.go, which returns only
//     authorized resources.
//
// Whether an entry passes depends on the ACLs alone. That it is also a duplicate or malformed, which
// Kafka often reports first, only selects the error of an entry that is refused anyway.
type access struct {
	// broker has the authorizer and the rules; nil lets the client do everything.
	broker *Broker
	// forwarded is set when the active controller authorizes the request: Decode leaves it whole.
	forwarded bool
	// complete adds to the answer what the client was refused, and takes out of it what the client may not see.
	complete []func(kmsg.Response)
	// changes is told what the request changes; nil for those that change nothing.
	changes *audit.Log
	// changed tells it, with the complete answer.
	changed func(kmsg.Response)
}

// permitted is the one place that decides who may do what.
func (r *Request) permitted(kind acl.Resource, name string) acl.Operations {
	b := r.access.broker
	if b == nil {
		return kind.Supported()
	}
	who := r.asker()
	return b.Authorizer.Permitted(b.ACLs(r.Key), &who, kind, name)
}

func (r *Request) asker() acl.Asker {
	p := &r.Client.Principal
	return acl.Asker{Type: p.Type, Name: p.Name, Host: r.Client.Addr.Addr().Unmap().WithZone("")}
}

// maySee reports whether the client may do something. It is for what the client has not asked for by name.
func (r *Request) maySee(op acl.Operation, kind acl.Resource, name string) bool {
	return r.access.broker == nil || r.permitted(kind, name).Has(op)
}

// may reports whether the client may do what it asks for.
func (r *Request) may(op acl.Operation, kind acl.Resource, name string) bool {
	if r.maySee(op, kind, name) {
		return true
	}
	r.auditRefusal(op, kind, name)
	r.logRefusedNode(op)
	return false
}

// mayCluster is may, of the cluster as a whole.
func (r *Request) mayCluster(op acl.Operation) bool { return r.may(op, acl.Cluster, acl.ClusterName) }

// operations is what the client may do with a resource, as answers tell it (KIP-430).
func (r *Request) operations(kind acl.Resource, name string) int32 {
	return int32(r.permitted(kind, name) & kind.Supported())
}

// clusterOperations is operations of the cluster as a whole, 0 for who may not describe it.
func (r *Request) clusterOperations() int32 {
	if !r.mayCluster(acl.Describe) {
		return 0
	}
	return r.operations(acl.Cluster, acl.ClusterName)
}

// admit looks at a decoded request. It takes out what the client may not do. If nothing is left to be done, it answers
// and returns false.
func (r *Request) admit(req kmsg.Request) bool {
	if log := r.access.changes; log != nil {
		r.auditChange(log, req)
	}
	refusal := r.authorize(req)
	if refusal == nil {
		refusal = r.limitRepeats(req)
	}
	if refusal != nil {
		r.Reply(refusal)
		return false
	}
	return true
}

// authorize runs the check of the request's API. An API without one needs the operation of its row on
// the cluster, so a missing check refuses too much and never too little.
func (r *Request) authorize(req kmsg.Request) kmsg.Response {
	if r.access.broker == nil || r.access.forwarded {
		return nil
	}
	if check, ok := checks[r.Key]; ok {
		return check(r, req)
	}
	if op := Lookup(r.Key).Operation; op != 0 && !r.mayCluster(op) {
		return refused(req, protocol.ClusterAuthorizationFailed)
	}
	return nil
}

// unlessDisabled is the error of a refused request: code, or UNSUPPORTED_VERSION while its feature is off.
func (r *Request) unlessDisabled(code protocol.ErrorCode) protocol.ErrorCode {
	if !r.access.broker.enabled(r.Key) {
		return protocol.UnsupportedVersion
	}
	return code
}

// completed registers a function that edits the response before it is sent. Like deferred calls they run
// in reverse order, so each finds the response to the request as it was when it was registered.
func (r *Request) completed(f func(kmsg.Response)) { r.access.complete = append(r.access.complete, f) }
