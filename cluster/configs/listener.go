package configs

import (
	"fmt"
	"net"
	"strconv"
	"strings"

	"kserver/internal/lazy"
)

// Listener is an address with the name of the listener it belongs to.
type Listener struct {
	// Name is in upper case, as Kafka shows it.
	Name string
	// Host is a name or an address without brackets; empty means every interface.
	Host string
	// Port is the TCP port; 0 lets the system choose one.
	Port int
}

// Addr returns host:port in the format of net.Listen.
func (l Listener) Addr() string { return net.JoinHostPort(l.Host, strconv.Itoa(l.Port)) }

// String returns NAME://host:port.
func (l Listener) String() string { return l.Name + "://" + l.Addr() }

// everywhere reports whether the host is a wildcard (all interfaces), which clients cannot connect to.
func (l Listener) everywhere() bool { return l.Host == "" || l.Host == "0.0.0.0" || l.Host == "::" }

// collides reports whether two listeners would bind the same address.
func (l Listener) collides(other Listener) bool {
	return l.Port != 0 && l.Port == other.Port && (l.Host == other.Host || l.everywhere() || other.everywhere())
}

// local reports whether the host is a loopback address or localhost.
func (l Listener) local() bool {
	ip := net.ParseIP(l.Host)
	return ip != nil && ip.IsLoopback() || strings.EqualFold(l.Host, "localhost")
}

var endpoint = lazy.Regexp(`^(.+)://(?:\[([0-9a-fA-F:.%]*)\]|([0-9a-zA-Z._%-]*)):([0-9]+)$`)

// parseListeners parses the items of a listeners key. If unique is true, two listeners must not use
// the same port, unless the port is 0 or one has an IPv4 and the other an IPv6 address.
func parseListeners(items []string, unique bool) ([]Listener, error) {
	var out []Listener
	for _, item := range items {
		m := endpoint().FindStringSubmatch(item)
		if m == nil {
			return nil, fmt.Errorf("%q is not of the form NAME://host:port", item)
		}
		port, err := strconv.Atoi(m[4])
		if err != nil || port > 65535 {
			return nil, fmt.Errorf("the port of %q is not between 0 and 65535", item)
		}
		l := Listener{Name: strings.ToUpper(m[1]), Host: m[2] + m[3], Port: port}
		for _, other := range out {
			if other.Name == l.Name {
				return nil, fmt.Errorf("listener name %s is used twice; give each listener a unique name and map it in listener.security.protocol.map", l.Name)
			}
			if unique && l.Port != 0 && other.Port == l.Port && !differentFamilies(other.Host, l.Host) {
				return nil, fmt.Errorf("listeners %s and %s have the same port", other.Name, l.Name)
			}
		}
		out = append(out, l)
	}
	return out, nil
}

// differentFamilies reports whether one host is an IPv4 and the other an IPv6 address.
func differentFamilies(a, b string) bool {
	ipA, ipB := net.ParseIP(a), net.ParseIP(b)
	return ipA != nil && ipB != nil && (ipA.To4() == nil) != (ipB.To4() == nil)
}
