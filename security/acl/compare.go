package acl

import (
	"maps"
	"net/netip"
	"slices"
)

// Gains returns a principal that, from some address, may perform op on the resource named to, but not on the one named from.
// User:* stands for the principals without ACLs of their own.
func (a *Authorizer) Gains(s *Set, op Operation, kind Resource, from, to string) (_ Principal, found bool) {
	if s == nil {
		return wildcardPrincipal, true // the ACLs are unknown
	}
	// A decision changes only where a subnet begins or ends, so these addresses stand for all. The zero address is in no subnet.
	anyone := wildcardPrincipal.String()
	hosts := map[string][]netip.Addr{anyone: {{}}}
	old, renamed := Filter{Name: &from, Pattern: Match}, Filter{Name: &to, Pattern: Match}
	for _, b := range s.All() {
		if b.Resource == kind && (old.matchesName(b) || renamed.matchesName(b)) {
			hosts[b.Principal] = append(hosts[b.Principal], bounds(b.Hosts())...)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(hosts)) {
		p, _ := ParsePrincipal(name) // an invalid one is like a principal without ACLs
		for _, host := range slices.Concat(hosts[name], hosts[anyone]) {
			caller := &Requester{Type: p.Type, Name: p.Name, Host: host}
			if a.Permitted(s, caller, kind, to).Has(op) && !a.Permitted(s, caller, kind, from).Has(op) {
				return p, true
			}
		}
	}
	return Principal{}, false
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
