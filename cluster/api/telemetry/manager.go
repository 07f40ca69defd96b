package telemetry

import (
	"cmp"
	"container/list"
	"crypto/rand"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

const (
	// MaxInstances is the maximum number of tracked client instances, as in Kafka.
	MaxInstances = 16384
	// minExpiry is the minimum time that an instance is kept after its last request: see expiry.
	minExpiry = time.Minute
	// sweepInterval is the time between scans for expired instances.
	sweepInterval = 10 * time.Second
)

// CompressionTypes lists the codecs accepted for pushes, in order of preference. Uncompressed pushes
// are always accepted.
var CompressionTypes = []int8{int8(recordbatch.CodecZstd), int8(recordbatch.CodecLZ4), int8(recordbatch.CodecGzip), int8(recordbatch.CodecSnappy)}

// Manager holds the subscriptions and tracks the client instances.
type Manager struct {
	maxBytes int
	now      func() time.Time
	metrics  Metrics
	store    *store

	mu            sync.Mutex
	subscriptions []Subscription
	version       int // version of the subscriptions
	instances     map[ID]*list.Element
	recent        list.List // of *instance, most recently used first
	connections   map[any]ID
	swept         time.Time

	endedMu sync.Mutex // leaf lock for ended, held only briefly
	ended   []any      // closed connections whose instances are not yet removed
}

// Metrics counts telemetry requests and pushes. The fields may be read at any time.
type Metrics struct {
	Throttled            atomic.Int64 // requests that came too early
	UnknownSubscriptions atomic.Int64 // pushes with the wrong subscription id
	Pushes               atomic.Int64 // accepted pushes
	PushedBytes          atomic.Int64 // their size as received
	InvalidPushes        atomic.Int64 // pushes that could not be decompressed or decoded
	DroppedSeries        atomic.Int64 // series over a limit or of an unsupported kind
	Evicted              atomic.Int64 // instances evicted at MaxInstances
}

// instance is one run of a client. It is guarded by the manager's lock.
type instance struct {
	id     ID
	client *Client // nil if its names are too long to keep
	wanted mergedSubscription
	// version is the Manager.version from which wanted was computed.
	version int
	// lastGet and lastPush are the times of the last accepted Get and Push, or zero.
	lastGet, lastPush time.Time
	terminating       bool // the Terminating flag of the last push
	lastError         protocol.ErrorCode
	expires           time.Time
	connection        any // the connection on which the instance was created
}

// NewManager makes a manager without subscriptions. maxBytes (telemetry.max.bytes) bounds a push,
// before and after decompression.
func NewManager(maxBytes int, now func() time.Time) *Manager {
	m := &Manager{maxBytes: maxBytes, now: now, instances: make(map[ID]*list.Element), connections: make(map[any]ID)}
	m.store = newStore(&m.metrics)
	return m
}

// Metrics returns the live counters.
func (m *Manager) Metrics() *Metrics { return &m.metrics }

// Update replaces the subscriptions. An affected client finds out at its next push, which gets
// UNKNOWN_SUBSCRIPTION_ID.
func (m *Manager) Update(subscriptions []Subscription) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.subscriptions = subscriptions
	m.version++
}

// Answer is the result of Get: the subscription of a client instance.
type Answer struct {
	InstanceID     ID
	SubscriptionID int32
	Metrics        []string // shared; must not be modified
	Interval       time.Duration
	MaxBytes       int
}

// Get returns a client's subscription. A zero id requests a new instance id. connection is a
// comparable value that identifies the connection.
func (m *Manager) Get(c *Client, connection any, id ID) (Answer, protocol.ErrorCode) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.now()
	for id == (ID{}) {
		rand.Read(id[:])
		// Kafka's tools would parse an id that starts with "-" as an option.
		if _, taken := m.instances[id]; taken || id.reserved() || id.String()[0] == '-' {
			id = ID{}
		}
	}
	in := m.instance(c, connection, id, now)
	if !in.mayGet(now) && in.lastError != protocol.UnknownSubscriptionID && in.lastError != protocol.UnsupportedCompressionType {
		m.metrics.Throttled.Add(1)
		return Answer{}, protocol.ThrottlingQuotaExceeded
	}
	in.lastError = protocol.None
	return Answer{in.id, in.wanted.subscriptionID, in.wanted.metrics, in.wanted.interval, m.maxBytes}, protocol.None
}

// Push is the content of a PushTelemetry request.
type Push struct {
	InstanceID     ID
	SubscriptionID int32
	Terminating    bool // this is the instance's last push
	Compression    int8
	Payload        []byte // OTLP MetricsData v1; not retained
}

// Push validates and stores a client's metrics.
func (m *Manager) Push(c *Client, connection any, p *Push) protocol.ErrorCode {
	if p.InstanceID.reserved() {
		return protocol.InvalidRequest
	}
	w, code := m.admit(c, connection, p)
	if code != protocol.None {
		return code
	}
	if len(p.Payload) > 0 {
		if err := m.storePayload(c, p, w); err != nil {
			m.metrics.InvalidPushes.Add(1)
			m.recordResult(p.InstanceID, protocol.InvalidRecord)
			return protocol.InvalidRecord
		}
	}
	if p.Terminating {
		m.store.forget(p.InstanceID)
	}
	m.recordResult(p.InstanceID, protocol.None)
	return protocol.None
}

// admit validates a push and returns the instance's subscription.
func (m *Manager) admit(c *Client, connection any, p *Push) (mergedSubscription, protocol.ErrorCode) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.now()
	in := m.instance(c, connection, p.InstanceID, now)
	code := m.check(in, p, now)
	in.terminating = p.Terminating
	if code != protocol.None {
		in.lastError = code
	}
	return in.wanted, code
}

// check runs Kafka's checks on a push, in Kafka's order. The caller holds mu.
func (m *Manager) check(in *instance, p *Push, now time.Time) protocol.ErrorCode {
	switch {
	case in.terminating:
		return protocol.InvalidRequest
	case !in.mayPush(now) && !p.Terminating:
		m.metrics.Throttled.Add(1)
		return protocol.ThrottlingQuotaExceeded
	case p.SubscriptionID != in.wanted.subscriptionID:
		m.metrics.UnknownSubscriptions.Add(1)
		return protocol.UnknownSubscriptionID
	case p.Compression < 0 || p.Compression > int8(recordbatch.CodecZstd):
		return protocol.UnsupportedCompressionType
	case len(p.Payload) > m.maxBytes:
		return protocol.TelemetryTooLarge
	}
	return protocol.None
}

// storePayload decompresses, decodes and stores a payload. It stores nothing if the client's
// subscription has no metrics.
func (m *Manager) storePayload(c *Client, p *Push, w mergedSubscription) error {
	data, err := recordbatch.Decompress(recordbatch.Codec(p.Compression), p.Payload, int64(m.maxBytes))
	if err != nil {
		return errors.Join(errPayload, err)
	}
	points, dropped, err := decode(data)
	if err != nil {
		return err
	}
	m.metrics.Pushes.Add(1)
	m.metrics.PushedBytes.Add(int64(len(p.Payload)))
	m.metrics.DroppedSeries.Add(int64(dropped))
	if len(w.metrics) == 0 {
		m.metrics.DroppedSeries.Add(int64(len(points)))
		return nil
	}
	now := m.now()
	m.store.put(p.InstanceID, c, points, now, now.Add(expiry(w.interval)))
	return nil
}

// recordResult records the result of an instance's last request, if the instance still exists.
func (m *Manager) recordResult(id ID, code protocol.ErrorCode) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e, ok := m.instances[id]; ok {
		e.Value.(*instance).lastError = code
	}
}

// instance finds or creates an instance and extends its expiry. If the subscriptions have changed,
// the instance is recreated, so it may call Get and Push at once. The caller holds mu.
func (m *Manager) instance(c *Client, connection any, id ID, now time.Time) *instance {
	m.removeEnded(now)
	e, ok := m.instances[id]
	if ok {
		if in := e.Value.(*instance); now.After(in.expires) {
			m.remove(e)
			ok = false
		} else if in.version < m.version {
			c = cmp.Or(in.client, c)
			m.remove(e)
			ok = false
		}
	}
	if !ok {
		if len(m.instances) >= MaxInstances {
			m.metrics.Evicted.Add(1)
			m.remove(m.recent.Back())
		}
		in := &instance{id: id, wanted: match(m.subscriptions, c, id), version: m.version, connection: connection}
		if short := c.clipped(); short == *c {
			in.client = &short
		}
		if earlier, ok := m.instances[m.connections[connection]]; ok {
			earlier.Value.(*instance).connection = nil // the instance may outlive the connection, and must not keep it in memory
		}
		e = m.recent.PushFront(in)
		m.instances[id], m.connections[connection] = e, id
	}
	m.recent.MoveToFront(e)
	in := e.Value.(*instance)
	in.expires = now.Add(expiry(in.wanted.interval))
	return in
}

// expiry returns how long an instance and its metrics are kept after its last request.
func expiry(interval time.Duration) time.Duration { return max(minExpiry, 3*interval) }

// remove removes an instance. The caller holds mu.
func (m *Manager) remove(e *list.Element) {
	in := m.recent.Remove(e).(*instance)
	delete(m.instances, in.id)
	if m.connections[in.connection] == in.id {
		delete(m.connections, in.connection)
	}
}

// removeEnded removes the instances of closed connections and, every sweepInterval, the expired ones. The
// caller holds mu.
func (m *Manager) removeEnded(now time.Time) {
	m.endedMu.Lock()
	ended := m.ended
	m.ended = nil
	m.endedMu.Unlock()
	for _, connection := range ended {
		id, ok := m.connections[connection]
		if !ok {
			continue
		}
		delete(m.connections, connection)
		if e, ok := m.instances[id]; ok {
			m.remove(e)
		}
	}
	if now.Sub(m.swept) < sweepInterval {
		return
	}
	m.swept = now
	for _, e := range m.instances {
		if now.After(e.Value.(*instance).expires) {
			m.remove(e)
		}
	}
}

// Disconnected reports that a connection passed to Get or Push has closed. Its instance is removed,
// as in Kafka. The pushed metrics are kept until they expire, because the client may continue on
// another connection. Event loops may call it.
func (m *Manager) Disconnected(connection any) {
	m.endedMu.Lock()
	m.ended = append(m.ended, connection)
	m.endedMu.Unlock()
}

// Instances is the number of instances known.
func (m *Manager) Instances() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.removeEnded(m.now())
	return len(m.instances)
}

// mayGet reports whether a push interval has passed since the last request, and if so records the Get.
func (in *instance) mayGet(now time.Time) bool {
	last := in.lastGet
	if in.lastPush.After(last) {
		last = in.lastPush
	}
	if now.Sub(last) < in.wanted.interval {
		return false
	}
	in.lastGet = now
	return true
}

// mayPush is like mayGet, for a push. A push may follow a Get at once, because clients spread their
// first pushes over the interval.
func (in *instance) mayPush(now time.Time) bool {
	if !in.lastGet.After(in.lastPush) && now.Sub(in.lastPush) < in.wanted.interval {
		return false
	}
	in.lastPush = now
	return true
}
