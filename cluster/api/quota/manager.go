package quota

import (
	"math"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// MaxSensors limits the clients that have their own bucket and, separately, the addresses that do.
	MaxSensors = 10_000
	// MaxNameBytes limits the combined length of user and client id for a client with its own bucket.
	MaxNameBytes = 512
	// MaxPause caps the throttle time for bytes and mutations. Otherwise one 100 MB request could
	// throttle a client with a small quota for days. Debt beyond the cap is forgiven. The value is
	// half of the default connections.max.idle.ms.
	MaxPause = 5 * time.Minute
	// MaxShortPause caps the throttle time for request time, and the delay of a new connection. It is
	// one window, as in Kafka.
	MaxShortPause = WindowSize
)

// Manager holds the client quotas and measures usage against them.
type Manager struct {
	limits atomic.Pointer[limits]

	mu      sync.Mutex
	sensors sensors[sensorKey]

	// Metrics may be read at any time.
	Metrics Metrics
}

// Metrics holds the counters of a Manager.
type Metrics struct {
	Pauses   [kinds]atomic.Int64 // charges that caused throttling, by Kind
	Overflow atomic.Int64        // charges to a shared overflow bucket
}

// sensorKey identifies a bucket. An empty user or client id means all.
type sensorKey struct {
	kind           Kind
	user, clientID string
	// overflow is the quota value of a shared overflow bucket, and 0 for all other buckets.
	overflow float64
}

// NewManager makes a manager without quotas.
func NewManager() *Manager {
	return &Manager{}
}

// Update replaces all quotas. Measured usage is kept, unless no quota remains.
func (m *Manager) Update(quotas []Quota) {
	l := newLimits(quotas)
	m.limits.Store(l)
	if l == nil {
		m.mu.Lock()
		clear(m.sensors.byKey)
		m.mu.Unlock()
	}
}

// Client returns the quota handle for the sender of a request, or nil if no quotas are set.
func (m *Manager) Client(user, clientID string) *Client {
	if l := m.limits.Load(); l != nil {
		return &Client{m: m, limits: l, user: user, clientID: clientID}
	}
	return nil
}

// Client charges one request to its sender's quotas. A nil Client has no quotas. It is safe for
// concurrent use.
type Client struct {
	m              *Manager
	limits         *limits
	user, clientID string
}

// Take records a usage of n bytes, or n percent of a second, and returns the throttle time, which may
// be 0. The usage is always recorded.
func (c *Client) Take(k Kind, now time.Time, n float64) time.Duration {
	pause, _ := c.take(k, now, n, never)
	return pause
}

// TakeFetch is like Take with ConsumerBytes, for a response that can still be sent empty. If give is
// false, the response must be empty, and its bytes are not recorded. A response larger than the burst
// size is allowed when the bucket is full, because the client could never get it otherwise.
func (c *Client) TakeFetch(now time.Time, n float64) (pause time.Duration, give bool) {
	return c.take(ConsumerBytes, now, n, whenOverCapacity)
}

// MaxBytes returns the bucket's capacity, which a single response should not exceed (KIP-13), or
// math.MaxInt64 without a quota.
func (c *Client) MaxBytes(k Kind) int64 {
	if c == nil {
		return math.MaxInt64
	}
	bound, _ := c.limits.bound(k, c.user, c.clientID)
	if most := bound * rateBurst.Seconds(); most < math.MaxInt64 {
		return int64(most)
	}
	return math.MaxInt64
}

// TakeMutations records a change of n partitions (KIP-599) and returns the throttle time. With
// strict, it rejects the change while the client is in debt from earlier ones: given is false and
// nothing is recorded.
func (c *Client) TakeMutations(now time.Time, n float64, strict bool) (pause time.Duration, given bool) {
	if strict {
		return c.take(Mutations, now, n, whenInDebt)
	}
	return c.take(Mutations, now, n, never)
}

// take records n, unless it is refused. given says whether it was recorded.
func (c *Client) take(k Kind, now time.Time, n float64, refuse refusal) (pause time.Duration, given bool) {
	if c == nil {
		return 0, true
	}
	bound, key := c.limits.bound(k, c.user, c.clientID)
	if math.IsInf(bound, 1) {
		return 0, true
	}
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	pause, given = c.m.sensor(key, bound, now).take(now, k.bucketConfig(bound), n, refuse)
	if pause > 0 {
		c.m.Metrics.Pauses[k].Add(1)
	}
	return pause, given
}

// bucketConfig returns the bucket parameters for a quota of this kind.
func (k Kind) bucketConfig(bound float64) bucketConfig {
	switch k {
	case RequestTime:
		return bucketConfig{bound, rateBurst, MaxShortPause}
	case Mutations:
		return bucketConfig{bound, mutationBurst, MaxPause}
	}
	return bucketConfig{bound, rateBurst, MaxPause}
}

// sensor returns the bucket of key. If the names are too long or there are too many buckets, it
// returns the overflow bucket for the kind and quota value. Only administrators control how many
// overflow buckets exist. The caller holds mu.
func (m *Manager) sensor(key sensorKey, bound float64, now time.Time) *bucket {
	if len(key.user)+len(key.clientID) <= MaxNameBytes {
		if found, ok := m.sensors.get(key, now); ok {
			return found
		}
	}
	m.Metrics.Overflow.Add(1)
	shared := sensorKey{kind: key.kind, overflow: bound}
	if found := m.sensors.byKey[shared]; found != nil {
		return found
	}
	return m.sensors.add(shared)
}
