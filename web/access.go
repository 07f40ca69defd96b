package web

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"strings"

	"kserver/security/acl"
)

// Caller is the authenticated sender of a request.
type Caller struct {
	// Principal has the form User:name. Without a login it is User:ANONYMOUS.
	Principal string
	// Groups are those of the caller's token, or nil.
	Groups *acl.Groups
	// Address is the peer of the TCP connection. Headers such as X-Forwarded-For are not trusted.
	Address netip.Addr
	// Mechanism is the SASL mechanism that has accepted the credentials, if one has.
	Mechanism string
}

var (
	// ErrUnauthenticated means that a request has no valid credentials. The response is 401, with
	// the header that Challenge sets.
	ErrUnauthenticated = errors.New("authentication failed")
	// ErrBusy means that the credentials could not be checked now. The response is 503.
	ErrBusy = errors.New("the credentials cannot be checked now: try again later")
)

// Access authenticates and authorizes the requests of a service that runs inside the broker. It
// uses the broker's users, ACLs and audit log. All methods are safe for concurrent use.
type Access interface {
	// LoginRequired reports whether requests without credentials are refused.
	LoginRequired() bool
	// Login identifies the sender of r by its Basic or Bearer credentials, by its client
	// certificate, or as the anonymous user. The text of an error is meant for the client.
	//
	// Errors: ErrUnauthenticated, ErrBusy.
	Login(ctx context.Context, r *http.Request) (Caller, error)
	// Allowed reports whether the ACLs allow an operation. It audits nothing, so it can filter lists.
	Allowed(c Caller, op acl.Operation, kind acl.Resource, name string) bool
	// Authorize is like Allowed, and audits a denial. request names the route, as in RegisterSchema.
	Authorize(c Caller, request string, op acl.Operation, kind acl.Resource, name string) bool
	// Changed audits an attempt to change a subject, or the global settings if subject is "". err
	// is nil if the change was made.
	Changed(c Caller, request, subject string, err error)
}

// Challenge sets the header with which a 401 response asks for credentials.
func Challenge(w http.ResponseWriter) {
	w.Header().Set("WWW-Authenticate", `Basic realm="kserver", charset="UTF-8"`)
}

// Address returns the address of the peer of r, in the form that ACLs are matched with.
func Address(r *http.Request) netip.Addr {
	peer, _ := netip.ParseAddrPort(r.RemoteAddr) // an invalid address matches no ACL for a host
	return peer.Addr().Unmap().WithZone("")
}

// HeaderCredentials returns the Basic or Bearer credentials of r, or the zero value if it has none.
func HeaderCredentials(r *http.Request) Credentials {
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		return Credentials{Token: strings.TrimSpace(token)}
	}
	user, password, _ := r.BasicAuth()
	return Credentials{User: user, Password: password}
}
