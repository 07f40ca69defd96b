package configs

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
)

// ConnectionLimits holds the limits on connections. An unset limit is the largest Int.
type ConnectionLimits struct {
	ListenerLimits                           // max.connections, max.connection.creation.rate
	Listeners      map[string]ListenerLimits // listener.name.<name>.… overrides, by upper-case listener name
	MaxPerIP       int                       // max.connections.per.ip
	PerIP          map[netip.Addr]int        // max.connections.per.ip.overrides
}

// ListenerLimits limits the number of open connections and of new connections per second.
type ListenerLimits struct{ Max, Rate int }

const (
	maxConnections    = "max.connections"
	maxPerIP          = "max.connections.per.ip"
	maxPerIPOverrides = "max.connections.per.ip.overrides"
	maxCreationRate   = "max.connection.creation.rate"
)

// listenerLimit splits listener.name.NAME.KEY. ok is true if KEY is a limit that a listener can override.
func listenerLimit(key string) (listener, base string, ok bool) {
	listener, base, ok = splitListenerKey(key)
	return listener, base, ok && (base == maxConnections || base == maxCreationRate)
}

// connectionLimits collects the connection limits from values. It rejects the values that Kafka
// rejects; key is then the invalid key.
func connectionLimits(values map[string]value) (l ConnectionLimits, key string, err error) {
	number := func(key string) int { return int(values[key].parsed.(int64)) }
	l = ConnectionLimits{
		ListenerLimits: ListenerLimits{Max: number(maxConnections), Rate: number(maxCreationRate)},
		Listeners:      make(map[string]ListenerLimits), MaxPerIP: number(maxPerIP),
	}
	for key := range values {
		name, base, ok := listenerLimit(key)
		if !ok {
			continue
		}
		own, ok := l.Listeners[name]
		if !ok {
			own = ListenerLimits{Max: 1<<31 - 1, Rate: 1<<31 - 1}
		}
		if base == maxConnections {
			own.Max = number(key)
		} else {
			own.Rate = number(key)
		}
		l.Listeners[name] = own
	}
	if l.PerIP, err = parseOverrides(values[maxPerIPOverrides].parsed.(string)); err != nil {
		return l, maxPerIPOverrides, err
	}
	if l.MaxPerIP == 0 && len(l.PerIP) == 0 {
		return l, maxPerIP, fmt.Errorf("%s can be set to zero only if %s property is set", maxPerIP, maxPerIPOverrides)
	}
	return l, "", nil
}

// parseOverrides reads max.connections.per.ip.overrides.
func parseOverrides(text string) (map[netip.Addr]int, error) {
	limits := make(map[netip.Addr]int)
	for _, item := range splitList(text) {
		i := strings.LastIndexByte(item, ':')
		if i < 0 {
			return nil, fmt.Errorf("%q is not of the form address:count", item)
		}
		address, err := netip.ParseAddr(strings.Trim(strings.TrimSpace(item[:i]), "[]"))
		if err != nil {
			return nil, fmt.Errorf("%q is not an IP address; host names are not resolved", item[:i])
		}
		n, err := strconv.ParseInt(strings.TrimSpace(item[i+1:]), 10, 32)
		if err != nil || n < 0 {
			return nil, fmt.Errorf("the count of %q is not between 0 and 2147483647", item)
		}
		limits[address.Unmap()] = int(n)
	}
	return limits, nil
}
