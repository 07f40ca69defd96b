package acl

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
)

// Asker is who asks for something, and from where.
type Asker struct {
	Type, Name string // of the principal
	Host       netip.Addr
}

// Principal is a principal without an address.
type Principal struct{ Type, Name string }

// String returns Type:Name.
func (p Principal) String() string { return p.Type + ":" + p.Name }

// everybody is the principal whose rules are for all clients.
var everybody = Principal{"User", Wildcard}

// ErrPrincipal says that a text is no principal.
var ErrPrincipal = errors.New("a principal is Type:Name, such as User:ann")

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

// Authorizer is what the configuration says about decisions. It must not be changed while it is used.
type Authorizer struct {
	// SuperUsers may do everything (super.users).
	SuperUsers []Principal
	// Open allows everything on a resource for which there is no rule (allow.everyone.if.no.acl.found).
	Open bool
}

// IsSuperUser reports whether the principal may do everything.
func (a *Authorizer) IsSuperUser(who *Asker) bool {
	for i := range a.SuperUsers {
		if s := &a.SuperUsers[i]; s.Name == who.Name && s.Type == who.Type {
			return true
		}
	}
	return false
}

// Permitted returns what the asker may do with a resource. A nil set stands for ACLs that are not
// loaded yet: only super users may do anything, whatever Open says.
func (a *Authorizer) Permitted(s *Set, who *Asker, kind Resource, name string) Operations {
	if a.IsSuperUser(who) {
		return everything
	}
	if s == nil {
		return 0
	}
	allowed, denied := s.decided(who, kind, name)
	if a.Open && allowed|denied == 0 && !s.named(kind, name) {
		return everything
	}
	return allowed &^ denied
}

// decided returns what the rules that are for the asker and the resource allow and deny.
func (s *Set) decided(who *Asker, kind Resource, name string) (allowed, denied Operations) {
	var buf [keyBytes]byte
	for _, p := range [...]Principal{{who.Type, who.Name}, everybody} {
		key := appendKey(buf[:0], kind, p.Type, p.Name, name)
		s.byPrincipal.along(key, func(length int, list *tree[held]) bool {
			for h := range list.values {
				switch {
				case h.exact && length < len(key), !h.from(who.Host):
				case h.rule.Permission == Deny:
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

// from reports whether the rule is for clients with that address.
func (h *held) from(host netip.Addr) bool { return h.all || h.host == host && host.IsValid() }

// PermittedSomewhere reports whether the asker may do something with any resource of a kind, one that does not exist yet
// included (Kafka's authorizeByResourceType).
func (a *Authorizer) PermittedSomewhere(s *Set, who *Asker, op Operation, kind Resource) (found bool) {
	const any = "hardcode" // Kafka's name for the question whether all may do everything
	if a.Permitted(s, who, kind, any).Has(op) {
		return true
	}
	if s == nil {
		return false
	}
	for _, p := range [...]Principal{{who.Type, who.Name}, everybody} {
		s.byPrincipal.under(string(appendKey(nil, kind, p.Type, p.Name, "")), func(name string, list *tree[held]) bool {
			for h := range list.values {
				if h.rule.Permission == Allow && h.from(who.Host) && (h.rule.Operation == op || h.rule.Operation == All) && !s.overruled(who, op, kind, name, h.exact) {
					found = true
				}
			}
			return !found
		})
	}
	return found
}

// overruled reports whether rules deny an operation on all that a name stands for.
func (s *Set) overruled(who *Asker, op Operation, kind Resource, name string, exact bool) (denied bool) {
	for _, p := range [...]Principal{{who.Type, who.Name}, everybody} {
		key := appendKey(nil, kind, p.Type, p.Name, name)
		s.byPrincipal.along(key, func(length int, list *tree[held]) bool {
			for h := range list.values {
				denied = denied || h.rule.Permission == Deny && h.ops.Has(op) && h.from(who.Host) && (!h.exact || exact && length == len(key))
			}
			return !denied
		})
	}
	return denied
}
