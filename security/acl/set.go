package acl

import (
	"encoding/binary"
	"iter"
	"net/netip"
	"strings"
)

// ID names a rule in the metadata of a cluster (a Kafka Uuid).
type ID = [16]byte

// Set is an immutable set of rules; the zero value is empty. It may be copied, and used by several goroutines.
type Set struct {
	count int
	bytes int
	byID  tree[*Rule]
	// byPrincipal finds the rules of a principal for a resource: the keys are those of appendKey. A rule for all names has
	// the key of an empty prefix. The inner keys are Rule.entry and the id: there may be thousands, one for each host.
	byPrincipal tree[tree[held]]
	// byName counts the rules for a resource, whoever they are for.
	byName tree[counts]
}

// held is a rule as decisions need it.
type held struct {
	rule *Rule
	host netip.Addr // invalid for one that no client has
	all  bool       // hosts
	// exact rules are for one name, not for all that begin with it.
	exact bool
	ops   Operations
}

type counts struct{ exact, prefixed int }

// appendKey appends the key of a principal's rules for a name. Lengths keep what belongs to one part out of the next.
func appendKey(dst []byte, kind Resource, principalType, principalName, name string) []byte {
	dst = append(dst, byte(kind))
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(principalType)+1+len(principalName)))
	dst = append(append(append(dst, principalType...), ':'), principalName...)
	return append(dst, name...)
}

// scope is what the rule's name stands for: a name, or the beginning of names.
func (r *Rule) scope() (name string, exact bool) {
	if r.Pattern == Literal && r.Name == Wildcard {
		return "", false
	}
	return r.Name, r.Pattern == Literal
}

// keys are the rule's keys in byPrincipal and byName.
func (r *Rule) keys() (byPrincipal, byName string) {
	name, _ := r.scope()
	kind, who, _ := strings.Cut(r.Principal, ":")
	return string(appendKey(nil, r.Resource, kind, who, name)), string([]byte{byte(r.Resource)}) + name
}

// entry tells a rule from the others of its principal and resource.
func (r *Rule) entry() string {
	key := binary.AppendUvarint([]byte{byte(r.Pattern), byte(r.Operation), byte(r.Permission)}, uint64(len(r.Host)))
	return string(key) + r.Host
}

// Len is the number of rules.
func (s Set) Len() int { return s.count }

// Bytes is the sum of Rule.Bytes over all rules.
func (s Set) Bytes() int { return s.bytes }

// Bytes is the length of the rule's name, principal and host together.
func (r *Rule) Bytes() int { return len(r.Name) + len(r.Principal) + len(r.Host) }

// With returns the set with one more rule.
func (s Set) With(id ID, r Rule) Set {
	if _, ok := s.byID.get(id[:]); ok {
		s, _ = s.Without(id)
	}
	_, exact := r.scope()
	h := held{rule: &r, all: r.Host == Wildcard, exact: exact, ops: r.granted()}
	if host, err := netip.ParseAddr(r.Host); err == nil {
		h.host = host.Unmap().WithZone("")
	}
	byPrincipal, byName := r.keys()
	s.count++
	s.bytes += r.Bytes()
	s.byID = s.byID.with(string(id[:]), func(*Rule) (*Rule, bool) { return &r, true })
	s.byPrincipal = s.byPrincipal.with(byPrincipal, func(list tree[held]) (tree[held], bool) {
		return list.with(r.entry()+string(id[:]), func(held) (held, bool) { return h, true }), true
	})
	s.byName = s.byName.with(byName, func(n counts) (counts, bool) { return n.plus(exact, 1) })
	return s
}

// Without returns the set without the rule of that id; false when it has none.
func (s Set) Without(id ID) (Set, bool) {
	r, ok := s.byID.get(id[:])
	if !ok {
		return s, false
	}
	_, exact := r.scope()
	byPrincipal, byName := r.keys()
	s.count--
	s.bytes -= r.Bytes()
	s.byID = s.byID.with(string(id[:]), func(*Rule) (*Rule, bool) { return nil, false })
	s.byPrincipal = s.byPrincipal.with(byPrincipal, func(list tree[held]) (tree[held], bool) {
		rest := list.with(r.entry()+string(id[:]), func(held) (held, bool) { return held{}, false })
		return rest, !rest.empty()
	})
	s.byName = s.byName.with(byName, func(n counts) (counts, bool) { return n.plus(exact, -1) })
	return s, true
}

func (n counts) plus(exact bool, more int) (counts, bool) {
	if exact {
		n.exact += more
	} else {
		n.prefixed += more
	}
	return n, n != counts{}
}

// Get returns the rule of that id.
func (s Set) Get(id ID) (Rule, bool) {
	if r, ok := s.byID.get(id[:]); ok {
		return *r, true
	}
	return Rule{}, false
}

// Has reports whether the set has a rule like this one.
func (s Set) Has(r Rule) (found bool) {
	key, _ := r.keys()
	list, _ := s.byPrincipal.get([]byte(key))
	list.under(r.entry(), func(_ string, h *held) bool {
		found = *h.rule == r
		return !found
	})
	return found
}

// All iterates over the rules by id.
func (s Set) All() iter.Seq2[ID, *Rule] {
	return func(yield func(ID, *Rule) bool) {
		s.byID.under("", func(id string, r **Rule) bool { return yield(ID([]byte(id)), *r) })
	}
}

// named reports whether there is any rule for the resource.
func (s Set) named(kind Resource, name string) (found bool) {
	var buf [keyBytes]byte
	key := append(append(buf[:0], byte(kind)), name...)
	s.byName.along(key, func(length int, n *counts) bool {
		found = found || n.prefixed > 0 || n.exact > 0 && length == len(key)
		return !found
	})
	return found
}

// keyBytes is room for the keys of most names, so that a decision allocates nothing.
const keyBytes = 512
