package quota

import (
	"math"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// NoLimit disables a connection limit.
const NoLimit = math.MaxInt32

// ConnectionLimits limits the connections of the broker, of each listener and of each address
// (KIP-402, KIP-612). NoLimit disables a limit.
type ConnectionLimits struct {
	ListenerLimits // max.connections, max.connection.creation.rate
	// Listeners holds the per-listener limits (listener.name.<name>.…) by name.
	Listeners map[string]ListenerLimits
	// Protected names a listener that may connect even at the broker's Max, and is exempt from the
	// broker's Rate; "" for none.
	Protected string
	// ForNodes names the listeners that are meant for other nodes. There, an address is limited only by a count or rate that
	// names it, or by a MaxPerIP of 0, which admits only the named addresses.
	ForNodes []string
	MaxPerIP int                // max.connections.per.ip
	PerIP    map[netip.Addr]int // max.connections.per.ip.overrides
}

// ListenerLimits limits open connections (Max) and new connections per second (Rate).
type ListenerLimits struct{ Max, Rate int }

// AddressRates limits the new connections per second from each address (connection_creation_rate).
type AddressRates struct {
	Default   float64 // +Inf for no limit
	ByAddress map[netip.Addr]float64
}

// Entrance is the admission decision for a new connection.
type Entrance uint8

// The admission decisions.
const (
	// Entered admits the connection. It counts until Leave.
	Entered Entrance = iota
	// EnteredOver admits the connection above the broker's Max. The caller must close the longest
	// idle connection of another listener.
	EnteredOver
	// Full means that the broker or listener is at its limit: retry after a Leave.
	Full
	// TooMany means that the address has too many open connections: close this one.
	TooMany
	// TooFast means that the address exceeds its connection rate: close this connection after a
	// delay, so that the client does not reconnect at once.
	TooFast
)

// Connections counts connections and enforces their limits. It is safe for concurrent use.
type Connections struct {
	mu        sync.Mutex
	limits    ConnectionLimits // replaced, never changed
	addresses AddressRates     // replaced, never changed
	total     int
	perIP     map[netip.Addr]int
	listeners map[string]*arrivals
	broker    bucket
	rates     sensors[netip.Addr]
	shared    bucket // used by all addresses for which rates has no space

	// Metrics may be read at any time.
	Metrics ConnectionMetrics
}

// ConnectionMetrics counts admission decisions.
type ConnectionMetrics struct {
	Delayed, Waited, TooMany, TooFast, Overflow atomic.Int64
}

// arrivals holds the connection count and rate of one listener.
type arrivals struct {
	open int
	rate bucket
}

// NewConnections makes a Connections without limits.
func NewConnections() *Connections {
	none := ListenerLimits{Max: NoLimit, Rate: NoLimit}
	return &Connections{
		limits: ConnectionLimits{ListenerLimits: none, MaxPerIP: NoLimit}, addresses: AddressRates{Default: math.Inf(1)},
		perIP: make(map[netip.Addr]int), listeners: make(map[string]*arrivals),
	}
}

// SetLimits replaces the limits. It does not close existing connections.
func (c *Connections) SetLimits(l ConnectionLimits) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.limits = l
}

// SetAddressRates replaces the rates of addresses.
func (c *Connections) SetAddressRates(r AddressRates) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.addresses = r
}

// Arrive records a new connection on a listener. It returns how long the listener must wait before
// admitting it, to keep the connection rate limits.
func (c *Connections) Arrive(listener string, now time.Time) (rest time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if listener != c.limits.Protected {
		rest = acceptDelay(&c.broker, c.limits.Rate, now)
	}
	if l, ok := c.limits.Listeners[listener]; ok {
		rest = max(rest, acceptDelay(&c.listener(listener).rate, l.Rate, now))
	}
	if rest > 0 {
		c.Metrics.Delayed.Add(1)
	}
	return rest
}

// acceptDelay records a connection in b and returns the delay that the rate limit requires.
func acceptDelay(b *bucket, bound int, now time.Time) time.Duration {
	if bound >= NoLimit {
		return 0
	}
	rest, _ := b.take(now, arrivalConfig(float64(bound)), 1, never)
	return rest
}

func arrivalConfig(bound float64) bucketConfig { return bucketConfig{bound, rateBurst, MaxShortPause} }

// Enter decides whether to admit a connection after Arrive. wait is the delay for TooFast.
func (c *Connections) Enter(listener string, from netip.Addr, now time.Time) (e Entrance, wait time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	own := c.listener(listener)
	over := c.total >= c.limits.Max
	l, limited := c.limits.Listeners[listener]
	if limited && own.open >= l.Max || over && listener != c.limits.Protected {
		c.Metrics.Waited.Add(1)
		return Full, 0
	}
	forNodes := slices.Contains(c.limits.ForNodes, listener)
	if wait := c.tooFast(from, forNodes, now); wait > 0 {
		c.Metrics.TooFast.Add(1)
		return TooFast, wait
	}
	most, ok := c.limits.PerIP[from]
	if !ok {
		if most = c.limits.MaxPerIP; forNodes && most > 0 {
			most = NoLimit
		}
	}
	if c.perIP[from] >= most {
		c.Metrics.TooMany.Add(1)
		return TooMany, 0
	}
	c.total++
	own.open++
	c.perIP[from]++
	if over {
		return EnteredOver, 0
	}
	return Entered, 0
}

// Leave records that an admitted connection has closed.
func (c *Connections) Leave(listener string, from netip.Addr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.total--
	c.listener(listener).open--
	if c.perIP[from]--; c.perIP[from] == 0 {
		delete(c.perIP, from)
	}
}

// tooFast returns a delay if an address exceeds its connection rate, else 0. A rejected connection
// does not count toward the rate.
func (c *Connections) tooFast(from netip.Addr, forNodes bool, now time.Time) time.Duration {
	bound, ok := c.addresses.ByAddress[from]
	if !ok {
		bound = c.addresses.Default
	}
	if math.IsInf(bound, 1) || forNodes && !ok {
		return 0
	}
	b, ok := c.rates.get(from, now)
	if !ok {
		c.Metrics.Overflow.Add(1)
		b = &c.shared
	}
	if wait, given := b.take(now, arrivalConfig(bound), 1, whenOverCapacity); !given {
		return wait
	}
	return 0
}

// listener finds or creates the state of a listener; there are only a few. The caller holds mu.
func (c *Connections) listener(name string) *arrivals {
	if c.listeners[name] == nil {
		c.listeners[name] = &arrivals{}
	}
	return c.listeners[name]
}
