package acl

import (
	"encoding/binary"
	"iter"
	"net/netip"
	"strings"
)

// ID identifies an ACL in the cluster metadata (a Kafka Uuid).
type ID = [16]byte

// Set is an immutable set of ACLs; the zero value is empty. It may be copied and used concurrently.
type Set struct {
	count int
	bytes int
	byID  tree[*Binding]
	// byPrincipal indexes the ACLs by principal and resource (see appendKey). A wildcard name is
	// stored as the empty prefix. The inner tree is keyed by Binding.entry and the id; it may hold
	// thousands of ACLs, one per host.
	byPrincipal tree[tree[compiledACL]]
	// byName counts the ACLs of each resource, over all principals.
	byName tree[counts]
	// ofGroups indexes the ACLs of groups and User:* once more, with the keys of byName, so that a decision need not look up each group.
	ofGroups tree[groupACLs]
}

// compiledACL is an ACL in the form that authorization needs.
type compiledACL struct {
	binding *Binding
	hosts   netip.Prefix // see Binding.Hosts
	all     bool         // matches all hosts
	// exact is true for a literal name and false for a prefix.
	exact bool
	decision
}

// applies reports whether the ACL applies to a client at host, and to a resource that begins with the ACL's name. whole says that this
// is the resource's whole name.
func (h *compiledACL) applies(host netip.Addr, whole bool) bool {
	return (whole || !h.exact) && (h.all || h.hosts.Contains(host))
}

type counts struct{ exact, prefixed int }

// appendKey appends the byPrincipal key for a principal and a resource name. Length prefixes keep the
// parts unambiguous.
func appendKey(dst []byte, kind Resource, principalType, principalName, name string) []byte {
	dst = append(dst, byte(kind))
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(principalType)+1+len(principalName)))
	dst = append(append(append(dst, principalType...), ':'), principalName...)
	return append(dst, name...)
}

// appendNameKey appends the byName key of a resource.
func appendNameKey(dst []byte, kind Resource, name string) []byte {
	return append(append(dst, byte(kind)), name...)
}

// scope returns the name or prefix that the ACL matches.
func (r *Binding) scope() (name string, exact bool) {
	if r.Pattern == Literal && r.Name == Wildcard {
		return "", false
	}
	return r.Name, r.Pattern == Literal
}

// keys returns the ACL's keys in byPrincipal and byName.
func (r *Binding) keys() (byPrincipal, byName string) {
	name, _ := r.scope()
	kind, user, _ := strings.Cut(r.Principal, ":")
	return string(appendKey(nil, r.Resource, kind, user, name)), string(appendNameKey(nil, r.Resource, name))
}

// entry distinguishes an ACL from others with the same principal and resource.
func (r *Binding) entry() string {
	key := binary.AppendUvarint([]byte{byte(r.Pattern), byte(r.Operation), byte(r.Permission)}, uint64(len(r.Host)))
	return string(key) + r.Host
}

// Len returns the number of ACLs.
func (s Set) Len() int { return s.count }

// Bytes returns the sum of Binding.Bytes over all ACLs.
func (s Set) Bytes() int { return s.bytes }

// Bytes returns the total length of the ACL's name, principal and host.
func (r *Binding) Bytes() int { return len(r.Name) + len(r.Principal) + len(r.Host) }

// With returns a copy of the set with the ACL added.
func (s Set) With(id ID, r Binding) Set {
	if _, ok := s.byID.get(id[:]); ok {
		s, _ = s.Without(id)
	}
	_, exact := r.scope()
	h := compiledACL{binding: &r, hosts: r.Hosts(), all: r.Host == Wildcard, exact: exact}
	if r.Permission == Deny {
		h.denied = r.granted()
	} else {
		h.allowed = r.granted()
	}
	byPrincipal, byName := r.keys()
	s.count++
	s.bytes += r.Bytes()
	s.byID = s.byID.with(string(id[:]), func(*Binding) (*Binding, bool) { return &r, true })
	s.byPrincipal = s.byPrincipal.with(byPrincipal, func(list tree[compiledACL]) (tree[compiledACL], bool) {
		return list.with(r.entry()+string(id[:]), func(compiledACL) (compiledACL, bool) { return h, true }), true
	})
	s.byName = s.byName.with(byName, func(n counts) (counts, bool) { return n.plus(exact, 1) })
	if _, ok := r.requiredGroup(); ok {
		s.ofGroups = s.ofGroups.with(byName, func(g groupACLs) (groupACLs, bool) {
			return groupACLs{g.count + 1, g.list.with(string(id[:]), func(compiledACL) (compiledACL, bool) { return h, true })}, true
		})
	}
	return s
}

// Without returns a copy of the set without the ACL id, or false if there is no such ACL.
func (s Set) Without(id ID) (Set, bool) {
	r, ok := s.byID.get(id[:])
	if !ok {
		return s, false
	}
	_, exact := r.scope()
	byPrincipal, byName := r.keys()
	s.count--
	s.bytes -= r.Bytes()
	s.byID = s.byID.with(string(id[:]), func(*Binding) (*Binding, bool) { return nil, false })
	s.byPrincipal = s.byPrincipal.with(byPrincipal, func(list tree[compiledACL]) (tree[compiledACL], bool) {
		rest := list.with(r.entry()+string(id[:]), removeACL)
		return rest, !rest.empty()
	})
	s.byName = s.byName.with(byName, func(n counts) (counts, bool) { return n.plus(exact, -1) })
	if _, ok := r.requiredGroup(); ok {
		s.ofGroups = s.ofGroups.with(byName, func(g groupACLs) (groupACLs, bool) {
			return groupACLs{g.count - 1, g.list.with(string(id[:]), removeACL)}, g.count > 1
		})
	}
	return s, true
}

func removeACL(compiledACL) (compiledACL, bool) { return compiledACL{}, false }

// requiredGroup returns the group that a client with groups needs for the ACL to apply. Any group is enough for Group:* and for User:*.
// ok is false for the ACL of one user.
func (r *Binding) requiredGroup() (name string, ok bool) {
	if r.Principal == "User:"+Wildcard {
		return Wildcard, true
	}
	return strings.CutPrefix(r.Principal, GroupType+":")
}

// DeniesGroups reports whether an ACL denies something to a group.
func (s *Set) DeniesGroups() bool {
	for acls := range s.ofGroups.values {
		for h := range acls.list.values {
			if h.denied != 0 && h.binding.Principal != wildcardPrincipal.String() {
				return true
			}
		}
	}
	return false
}

func (n counts) plus(exact bool, more int) (counts, bool) {
	if exact {
		n.exact += more
	} else {
		n.prefixed += more
	}
	return n, n != counts{}
}

// Get returns the ACL with this id.
func (s Set) Get(id ID) (Binding, bool) {
	if r, ok := s.byID.get(id[:]); ok {
		return *r, true
	}
	return Binding{}, false
}

// Has reports whether the set contains an ACL equal to r.
func (s Set) Has(r Binding) (found bool) {
	key, _ := r.keys()
	list, _ := s.byPrincipal.get([]byte(key))
	list.under(r.entry(), func(_ string, h *compiledACL) bool {
		found = *h.binding == r
		return !found
	})
	return found
}

// All iterates over the ACLs in id order.
func (s Set) All() iter.Seq2[ID, *Binding] {
	return func(yield func(ID, *Binding) bool) {
		s.byID.under("", func(id string, r **Binding) bool { return yield(ID([]byte(id)), *r) })
	}
}

// hasACL reports whether any ACL matches the resource.
func (s Set) hasACL(kind Resource, name string) (found bool) {
	var buf [keyBytes]byte
	key := appendNameKey(buf[:0], kind, name)
	s.byName.visitPrefixes(key, func(length int, n *counts) bool {
		found = found || n.prefixed > 0 || n.exact > 0 && length == len(key)
		return !found
	})
	return found
}

// keyBytes is a buffer size that fits most keys, so that a decision allocates nothing.
const keyBytes = 512
