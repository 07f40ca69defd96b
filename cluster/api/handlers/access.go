package handlers

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
	"kserver/security/acl"
	"kserver/security/audit"
)

// Audience is the set of listener kinds on which an API is served.
type Audience uint8

const (
	// Clients selects the broker listeners, which clients and other brokers use.
	Clients Audience = 1 << iota
	// Controllers selects the listeners in controller.listener.names, which brokers, other
	// controllers and administrators use to reach the controller directly.
	Controllers
	// Everybody selects both kinds of listener.
	Everybody = Clients | Controllers
)

// Run handles a request of this API, or forwards it to the active controller. Package front calls it
// on the event loop or on a worker, according to Mode.
func (a *API) Run(b *Broker, r *Request) {
	handle := a.Handle
	switch {
	case !a.Controller || b.Control.Leads():
		if b.Configs.Authorizer != nil && !r.Client.Own {
			r.access.broker = b
		}
		if b.Audit != nil && a.changes() {
			r.access.changes = b.Audit
		}
	default:
		if handle = notController; r.Client.From == Clients {
			handle = forward
		}
		if b.Configs.Authorizer != nil && !r.Client.Own {
			r.access.broker, r.access.forwarded = b, true
		}
	}
	r.metered(b, handle)
}

// notController responds with NOT_CONTROLLER, so that the sender tries another controller.
func notController(b *Broker, r *Request) {
	req := protocol.NewRequest(r.Key, r.Version)
	if r.Decode(req) && !r.takeLoggers(b, req) {
		r.Reply(Refusal(req, protocol.NotController))
	}
}

// access holds the authorization state of a request. Only the files access*.go call the authorizer,
// and a handler reaches a resource in one of two ways:
//
//   - Decode runs the API's check, which removes every entry that is not authorized. The handler
//     never sees such an entry, and Reply adds its error to the response.
//   - If entries are not decoded that way (Produce, Fetch) or are not all in the request (all topics,
//     a session), the handler uses a lookup from access_lookup.go, which returns only authorized
//     resources.
//
// Whether an entry passes depends on the ACLs alone. Kafka often reports a duplicate or malformed
// entry first; here such a fault only changes the error code of an entry that is denied anyway.
type access struct {
	// broker provides the authorizer and the ACLs. If it is nil, everything is allowed.
	broker *Broker
	// forwarded is set if the active controller will authorize the request. Decode then skips the check.
	forwarded bool
	// edits holds functions that add the denied entries to the response and remove what the client
	// may not see.
	edits []func(kmsg.Response)
	// changes is the audit log for a request that changes metadata, and nil for other requests.
	changes *audit.Log
	// changed records the audit event, given the final response.
	changed func(kmsg.Response)
}

// permitted returns the operations that the client may perform on a resource.
func (r *Request) permitted(kind acl.Resource, name string) acl.Operations {
	b := r.access.broker
	if b == nil {
		return kind.Supported()
	}
	caller := r.requester()
	return b.Configs.Authorizer.Permitted(b.ACLs(r.Key), &caller, kind, name)
}

func (r *Request) requester() acl.Requester {
	p := &r.Client.Principal
	_, origin := acl.SplitOrigin(r.ClientIDString())
	host := r.Client.Addr.Addr().Unmap().WithZone("")
	return acl.Requester{Type: p.Type, Name: p.Name, Groups: r.Client.Groups, Host: host, Origin: origin}
}

// waitWithinGroups returns how long a fetch may wait for records. It is authorized only once, so it must not outlast the client's groups.
func (r *Request) waitWithinGroups(maxWaitMs int32) time.Duration {
	wait := time.Duration(maxWaitMs) * time.Millisecond
	if r.Client.Groups != nil {
		wait = min(wait, time.Until(r.Client.Groups.Expires()))
	}
	return wait
}

// maySee reports whether an operation is allowed, without auditing a denial. Use it for resources
// that the client did not request by name.
func (r *Request) maySee(op acl.Operation, kind acl.Resource, name string) bool {
	return r.access.broker == nil || r.permitted(kind, name).Has(op)
}

// may reports whether a requested operation is allowed, and audits a denial.
func (r *Request) may(op acl.Operation, kind acl.Resource, name string) bool {
	if r.maySee(op, kind, name) {
		return true
	}
	r.auditRefusal(op, kind, name)
	r.logRefusedNode(op)
	return false
}

// mayCluster is like may, for the cluster resource.
func (r *Request) mayCluster(op acl.Operation) bool { return r.may(op, acl.Cluster, acl.ClusterName) }

// operations returns the authorized operations bit field of a resource (KIP-430).
func (r *Request) operations(kind acl.Resource, name string) int32 {
	return int32(r.permitted(kind, name) & kind.Supported())
}

// clusterOperations is like operations, for the cluster resource. It returns 0 if the client may not
// describe the cluster.
func (r *Request) clusterOperations() int32 {
	if !r.mayCluster(acl.Describe) {
		return 0
	}
	return r.operations(acl.Cluster, acl.ClusterName)
}

// admit authorizes a decoded request and removes denied and excess entries. If nothing is left to
// handle, it responds and returns false.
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

// authorize runs the check of the request's API. An API without a check requires its Operation on the
// cluster, so a forgotten check can only make access stricter.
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

// unlessDisabled returns code, or UNSUPPORTED_VERSION if the API's feature is disabled.
func (r *Request) unlessDisabled(code protocol.ErrorCode) protocol.ErrorCode {
	if !r.access.broker.enabled(r.Key) {
		return protocol.UnsupportedVersion
	}
	return code
}

// editResponse registers a function that edits the response before it is sent. The functions run in
// reverse order, like deferred calls, so each one sees a response that matches the request as it was
// at registration.
func (r *Request) editResponse(f func(kmsg.Response)) { r.access.edits = append(r.access.edits, f) }
