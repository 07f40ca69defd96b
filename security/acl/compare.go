package acl

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Gains returns a principal that, from some address, may perform op on the resource named to, but not on the one named from.
// User:* stands for the principals without ACLs of their own. Any user may be in any groups.
func (a *Authorizer) Gains(s *Set, op Operation, kind Resource, from, to string) (_ Principal, found bool) {
	if s == nil {
		return wildcardPrincipal, true // the ACLs are unknown
	}
	// A decision changes only where a subnet begins or ends, so these addresses stand for all. The zero address is in no subnet.
	anyone, anyGroup := wildcardPrincipal, Principal{GroupType, Wildcard}
	hosts := map[Principal][]netip.Addr{anyone: {{}}}
	denied := map[Principal]bool{anyone: true}
	old, renamed := Filter{Name: &from, Pattern: Match}, Filter{Name: &to, Pattern: Match}
	for _, b := range s.All() {
		if b.Resource == kind && (old.matchesName(b) || renamed.matchesName(b)) {
			p, _ := ParsePrincipal(b.Principal) // an invalid one is like a principal without ACLs
			hosts[p] = append(hosts[p], bounds(b.Hosts())...)
			if b.Permission == Deny && !renamed.matchesName(b) {
				denied[p] = true
			}
		}
	}
	// One ACL allows the new name, and at most one is needed to deny the old name. So pairs of principals stand for all clients.
	for _, p := range slices.SortedFunc(maps.Keys(hosts), comparePrincipals) {
		for other := range denied {
			caller := requesterWith(p, other)
			for _, caller.Host = range slices.Concat(hosts[p], hosts[other], hosts[anyone], hosts[anyGroup]) {
				if a.Permitted(s, caller, kind, to).Has(op) && !a.Permitted(s, caller, kind, from).Has(op) {
					return p, true
				}
			}
		}
	}
	return Principal{}, false
}

func comparePrincipals(a, b Principal) int { return strings.Compare(a.String(), b.String()) }

// requesterWith returns a client with both principals. If both are users, it is the first.
func requesterWith(first, second Principal) *Requester {
	user := wildcardPrincipal
	var groups []string
	for _, p := range []Principal{second, first} {
		if p.Type == GroupType {
			groups = append(groups, p.Name)
		} else {
			user = p
		}
	}
	return &Requester{Type: user.Type, Name: user.Name, Groups: NewGroups(groups, time.Time{})}
}

// bounds returns the first address of a subnet and the first one after it, or nil if the subnet is not valid.
func bounds(subnet netip.Prefix) []netip.Addr {
	if !subnet.IsValid() {
		return nil
	}
	b := subnet.Addr().AsSlice()
	for i := subnet.Bits(); i < 8*len(b); i++ {
		b[i/8] |= 0x80 >> (i % 8)
	}
	last, _ := netip.AddrFromSlice(b)
	return []netip.Addr{subnet.Masked().Addr(), last.Next()}
}
