package console

import (
	"context"
	"errors"
	"net/http"
	"net/netip"

	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/security/acl"
	"kserver/web"
)

// Gate is the console's direct access to the users, ACLs and audit log of its broker. Kafka requests
// show the broker only the console's own address, so the console also audits them with the user's.
type Gate interface {
	// Verify is like Login of web.Access, for the given credentials.
	Verify(ctx context.Context, r *http.Request, c web.Credentials) (web.Caller, error)
	// Origin returns the caller's address if the ACLs depend on addresses. Otherwise it returns the zero
	// value, so that all browsers of a user share one client and its caches.
	Origin(c web.Caller) netip.Addr
	// Refused audits a request that the cluster denied with err.
	Refused(c web.Caller, request string, err error)

	// The other methods are those of web.Access.
	Allowed(c web.Caller, op acl.Operation, kind acl.Resource, name string) bool
	Authorize(c web.Caller, request string, op acl.Operation, kind acl.Resource, name string) bool
	Changed(c web.Caller, request, subject string, err error)
}

// noGate is the Gate of a console outside a broker. It leaves passwords to the cluster, audits
// nothing, and allows nothing that bypasses the cluster.
type noGate struct{}

func (noGate) Verify(_ context.Context, r *http.Request, c web.Credentials) (web.Caller, error) {
	return callerOf(r, c.User), nil
}
func (noGate) Origin(web.Caller) netip.Addr                                           { return netip.Addr{} }
func (noGate) Refused(web.Caller, string, error)                                      {}
func (noGate) Allowed(web.Caller, acl.Operation, acl.Resource, string) bool           { return false }
func (noGate) Authorize(web.Caller, string, acl.Operation, acl.Resource, string) bool { return false }
func (noGate) Changed(web.Caller, string, string, error)                              {}

// auditDenial audits err if it means that the cluster's ACLs denied a request.
func (v *visit) auditDenial(err error) {
	if e, ok := errors.AsType[*kerr.Error](err); ok && denied(e) {
		v.handler.gate.Refused(v.caller, v.URL.Path, e)
	}
}

func denied(e *kerr.Error) bool { return deniedResources[e] != "" }
