package acl

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
)

// Requester identifies the client of a request: its principal and its address.
type Requester struct {
	Type, Name string // of the principal
	Host       netip.Addr
	// Origin is the address for which the client sends the request, if it is valid. See WithOrigin.
	Origin netip.Addr
}

// atOrigin returns the same principal, connected from r.Origin.
func (r *Requester) atOrigin() *Requester {
	return &Requester{Type: r.Type, Name: r.Name, Host: r.Origin}
}

// Principal is a principal without an address.
type Principal struct{ Type, Name string }

// String returns Type:Name.
func (p Principal) String() string { return p.Type + ":" + p.Name }

// wildcardPrincipal is the wildcard principal, whose ACLs apply to all clients.
var wildcardPrincipal = Principal{"User", Wildcard}

// ErrPrincipal means that a string is not a valid principal.
var ErrPrincipal = errors.New("a principal has the form Type:Name, such as User:ann")

// ParsePrincipal reads Type:Name.
//
// Errors: ErrPrincipal.
func ParsePrincipal(text string) (Principal, error) {
	kind, name, ok := strings.Cut(text, ":")
	if !ok || kind == "" {
		return Principal{}, fmt.Errorf("%q: %w", text, ErrPrincipal)
	}
	return Principal{kind, name}, nil
}

// Authorizer holds the authorization settings. It must not be modified while it is in use.
type Authorizer struct {
	// SuperUsers may do everything (super.users).
	SuperUsers []Principal
	// Open allows all operations on a resource that has no ACL (allow.everyone.if.no.acl.found).
	Open bool
}

// IsSuperUser reports whether the principal may do everything.
func (a *Authorizer) IsSuperUser(caller *Requester) bool {
	for i := range a.SuperUsers {
		if s := &a.SuperUsers[i]; s.Name == caller.Name && s.Type == caller.Type {
			return true
		}
	}
	return false
}

// Permitted returns the operations that the client may perform on a resource. A nil set means that the
// ACLs are not loaded yet: only super users are allowed, regardless of Open.
func (a *Authorizer) Permitted(s *Set, caller *Requester, kind Resource, name string) Operations {
	if a.IsSuperUser(caller) {
		return everything
	}
	if s == nil {
		return 0
	}
	allowed, denied := s.evaluate(caller.Host, kind, name, Principal{caller.Type, caller.Name}, wildcardPrincipal)
	if a.Open && allowed|denied == 0 && !s.hasACL(kind, name) {
		return everything
	}
	if caller.Origin.IsValid() {
		allowed &= a.Permitted(s, caller.atOrigin(), kind, name)
	}
	return allowed &^ denied
}

// PermittedByName reports whether the client has a permission as a super user or through an ACL for its
// own principal. What all users may do, through User:* or Open, does not count.
func (a *Authorizer) PermittedByName(s *Set, caller *Requester, op Operation, kind Resource, name string) bool {
	if s == nil || a.IsSuperUser(caller) {
		return a.IsSuperUser(caller)
	}
	own, _ := s.evaluate(caller.Host, kind, name, Principal{caller.Type, caller.Name})
	return (own & a.Permitted(s, caller, kind, name)).Has(op)
}

// evaluate returns the operations that the ACLs matching a principal, the host and the resource allow and deny.
func (s *Set) evaluate(host netip.Addr, kind Resource, name string, principals ...Principal) (allowed, denied Operations) {
	var buf [keyBytes]byte
	for _, p := range principals {
		key := appendKey(buf[:0], kind, p.Type, p.Name, name)
		s.byPrincipal.visitPrefixes(key, func(length int, list *tree[compiledACL]) bool {
			for h := range list.values {
				switch {
				case h.exact && length < len(key), !h.from(host):
				case h.binding.Permission == Deny:
					denied |= h.ops
				default:
					allowed |= h.ops
				}
			}
			return true
		})
	}
	return allowed, denied
}

// from reports whether the ACL applies to clients with this address.
func (h *compiledACL) from(host netip.Addr) bool { return h.all || h.hosts.Contains(host) }

// PermittedSomewhere reports whether the client may perform op on at least one resource of a type,
// including a resource that does not exist yet (Kafka's authorizeByResourceType).
func (a *Authorizer) PermittedSomewhere(s *Set, caller *Requester, op Operation, kind Resource) (found bool) {
	const any = "hardcode" // the resource name that Kafka uses to probe for unrestricted access
	if a.Permitted(s, caller, kind, any).Has(op) {
		return true
	}
	if s == nil || caller.Origin.IsValid() && !a.PermittedSomewhere(s, caller.atOrigin(), op, kind) {
		return false
	}
	for _, p := range [...]Principal{{caller.Type, caller.Name}, wildcardPrincipal} {
		s.byPrincipal.under(string(appendKey(nil, kind, p.Type, p.Name, "")), func(name string, list *tree[compiledACL]) bool {
			for h := range list.values {
				if h.binding.Permission == Allow && h.from(caller.Host) && (h.binding.Operation == op || h.binding.Operation == All) && !s.deniedEverywhere(caller, op, kind, name, h.exact) {
					found = true
				}
			}
			return !found
		})
	}
	return found
}

// deniedEverywhere reports whether ACLs deny op on every resource that the name or prefix covers.
func (s *Set) deniedEverywhere(caller *Requester, op Operation, kind Resource, name string, exact bool) (denied bool) {
	for _, p := range [...]Principal{{caller.Type, caller.Name}, wildcardPrincipal} {
		key := appendKey(nil, kind, p.Type, p.Name, name)
		s.byPrincipal.visitPrefixes(key, func(length int, list *tree[compiledACL]) bool {
			for h := range list.values {
				denied = denied || h.binding.Permission == Deny && h.ops.Has(op) && h.from(caller.Host) && (!h.exact || exact && length == len(key))
			}
			return !denied
		})
	}
	return denied
}
