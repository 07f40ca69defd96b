package acl

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
)

// Requester identifies the client of a request: its principal, its groups and its address.
type Requester struct {
	Type, Name string // of the principal
	Groups     *Groups
	Host       netip.Addr
	// Origin is the address for which the client sends the request, if it is valid. See WithOrigin.
	Origin netip.Addr
}

// at returns the same client, connected from host and without an origin.
func (r *Requester) at(host netip.Addr) *Requester {
	return &Requester{Type: r.Type, Name: r.Name, Groups: r.Groups, Host: host}
}

// principals iterates over the principals whose ACLs apply to the client.
func (r *Requester) principals(yield func(Principal) bool) {
	if !yield(Principal{r.Type, r.Name}) || !yield(wildcardPrincipal) || r.Groups == nil {
		return
	}
	for _, name := range r.Groups.names {
		if !yield(Principal{GroupType, name}) {
			return
		}
	}
	yield(Principal{GroupType, Wildcard})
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

// IsSuperUser reports whether the client may do everything, by its name or through a group.
func (a *Authorizer) IsSuperUser(caller *Requester) bool { return a.superUser(caller) != nil }

// superUser returns the entry of SuperUsers that names the client, or nil.
func (a *Authorizer) superUser(caller *Requester) *Principal {
	for i := range a.SuperUsers {
		s := &a.SuperUsers[i]
		byName := s.Name == caller.Name && s.Type == caller.Type
		if byName || (s.Type == GroupType && caller.Groups.contains(s.Name)) {
			return s
		}
	}
	return nil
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
	d := s.evaluate(caller, kind, name, true)
	if a.Open && d == (decision{}) && !s.hasACL(kind, name) {
		return everything
	}
	if caller.Origin.IsValid() {
		d.allowed &= a.Permitted(s, caller.at(caller.Origin), kind, name)
	}
	return d.allowed &^ d.denied
}

// PermittedByName reports whether the client has a permission as a super user or through an ACL for its
// own principal. What all users may do, through User:* or Open, does not count.
func (a *Authorizer) PermittedByName(s *Set, caller *Requester, op Operation, kind Resource, name string) bool {
	if s == nil || a.IsSuperUser(caller) {
		return a.IsSuperUser(caller)
	}
	var own Operations
	s.visitACLs(Principal{caller.Type, caller.Name}, caller.Host, kind, name, true, func(h *compiledACL) { own |= h.allowed })
	return (own & a.Permitted(s, caller, kind, name)).Has(op)
}

// PermittedSomewhere reports whether the client may perform op on at least one resource of a type,
// including a resource that does not exist yet (Kafka's authorizeByResourceType).
func (a *Authorizer) PermittedSomewhere(s *Set, caller *Requester, op Operation, kind Resource) (found bool) {
	const any = "hardcode" // the resource name that Kafka uses to probe for unrestricted access
	if a.Permitted(s, caller, kind, any).Has(op) {
		return true
	}
	if s == nil || (caller.Origin.IsValid() && !a.PermittedSomewhere(s, caller.at(caller.Origin), op, kind)) {
		return false
	}
	for p := range caller.principals {
		s.byPrincipal.under(string(appendKey(nil, kind, p.Type, p.Name, "")), func(name string, list *tree[compiledACL]) bool {
			for h := range list.values {
				allows := h.binding.Permission == Allow && (h.binding.Operation == op || h.binding.Operation == All)
				found = found || (allows && h.applies(caller.Host, true) && !s.evaluate(caller, kind, name, h.exact).denied.Has(op))
			}
			return !found
		})
		if found {
			return true
		}
	}
	return false
}

// decision holds the operations that some ACLs allow, and those that they deny.
type decision struct{ allowed, denied Operations }

func (d *decision) add(other decision) {
	d.allowed |= other.allowed
	d.denied |= other.denied
}

// evaluate combines the ACLs that apply to the client and the resource. If exact is false, name is a prefix, and only the ACLs that
// cover all its resources count.
func (s *Set) evaluate(caller *Requester, kind Resource, name string, exact bool) (d decision) {
	add := func(h *compiledACL) { d.add(h.decision) }
	s.visitACLs(Principal{caller.Type, caller.Name}, caller.Host, kind, name, exact, add)
	if caller.Groups == nil {
		s.visitACLs(wildcardPrincipal, caller.Host, kind, name, exact, add)
		return d
	}
	var buf [keyBytes]byte
	key := appendNameKey(buf[:0], kind, name)
	s.ofGroups.visitPrefixes(key, func(length int, acls *groupACLs) bool {
		d.add(caller.Groups.decide(acls, caller.Host, exact && length == len(key)))
		return true
	})
	return d
}

// visitACLs calls visit for each ACL of one principal that applies to the host and the resource. exact is as for evaluate.
func (s *Set) visitACLs(p Principal, host netip.Addr, kind Resource, name string, exact bool, visit func(*compiledACL)) {
	var buf [keyBytes]byte
	key := appendKey(buf[:0], kind, p.Type, p.Name, name)
	s.byPrincipal.visitPrefixes(key, func(length int, list *tree[compiledACL]) bool {
		for h := range list.values {
			if h.applies(host, exact && length == len(key)) {
				visit(h)
			}
		}
		return true
	})
}
