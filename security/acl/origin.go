package acl

import (
	"net/netip"
	"strings"
)

// The console sends requests for browsers, and names the browser's address in its client id, which also
// reaches the controller in a forwarded request. Anybody can send such an id, so the address never grants
// a permission: a request must be allowed both from that address and from the address of its connection.
const originMark = ";origin="

// WithOrigin returns a client id for requests that are made for a client at another address.
func WithOrigin(clientID string, origin netip.Addr) string {
	return clientID + originMark + origin.String()
}

// SplitOrigin is the reverse of WithOrigin. Any other client id is returned unchanged, with an invalid address.
func SplitOrigin(clientID string) (string, netip.Addr) {
	if id, address, ok := strings.Cut(clientID, originMark); ok {
		if origin, err := netip.ParseAddr(address); err == nil {
			return id, origin
		}
	}
	return clientID, netip.Addr{}
}

// NamesHosts reports whether an ACL applies only to some addresses.
func (s *Set) NamesHosts() bool {
	for _, rule := range s.All() {
		if rule.Host != Wildcard {
			return true
		}
	}
	return false
}
