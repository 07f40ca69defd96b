package handlers

import (
	"iter"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/usage"
	"kserver/internal/histogram"
	"kserver/protocol"
)

// Metrics counts requests and their errors. The zero value is ready to use. Per-request metrics are
// sharded by event loop, to avoid cache line contention.
type Metrics struct {
	// The number of requests now waiting for acknowledgement (produces) or for data (fetches).
	WaitingProduces, WaitingFetches atomic.Int64
	// FetchesCut counts the reads of a fetch that left partitions out for lack of file descriptors.
	FetchesCut atomic.Int64
	// FetchesExpired counts the partitions for which a consumer asked for records that were deleted.
	FetchesExpired atomic.Int64
	// Users holds the load of each user.
	Users usage.Users
	// Racks counts the record bytes in responses to fetches.
	Racks RackTraffic

	mu     sync.Mutex
	shards []*RequestTimes

	errors sync.Map // errorKey -> *atomic.Int64
}

// apiKeys is greater than every API key.
const apiKeys = 128

// RequestTimes holds the request latencies of one event loop, by API. Only that loop may call its methods.
type RequestTimes struct {
	byKey   [apiKeys]atomic.Pointer[histogram.Histogram]
	produce produceTimes
}

// Shard creates and registers the RequestTimes of an event loop.
func (m *Metrics) Shard() *RequestTimes {
	s := new(RequestTimes)
	m.mu.Lock()
	m.shards = append(m.shards, s)
	m.mu.Unlock()
	return s
}

// Observe records the latency of a completed or abandoned request of a served API.
func (s *RequestTimes) Observe(key int16, d time.Duration) {
	h := s.byKey[key].Load()
	if h == nil {
		h = new(histogram.Histogram)
		s.byKey[key].Store(h)
	}
	h.Observe(d)
}

// Times iterates over the APIs that have had requests, with their latency histograms.
func (m *Metrics) Times() iter.Seq2[int16, *histogram.Snapshot] {
	return func(yield func(int16, *histogram.Snapshot) bool) {
		m.mu.Lock()
		shards := m.shards
		m.mu.Unlock()
		for key := range apiKeys {
			var sum *histogram.Snapshot
			for _, s := range shards {
				if h := s.byKey[key].Load(); h != nil {
					if sum == nil {
						sum = new(histogram.Snapshot)
					}
					sum.Add(h)
				}
			}
			if sum != nil && !yield(int16(key), sum) {
				return
			}
		}
	}
}

// errorKey identifies an error counter by API and error code.
type errorKey struct {
	api  int16
	code protocol.ErrorCode
}

// Errors iterates over the error codes sent in responses, with their counts.
func (m *Metrics) Errors() iter.Seq2[APIError, int64] {
	return func(yield func(APIError, int64) bool) {
		m.errors.Range(func(k, n any) bool {
			key := k.(errorKey)
			return yield(APIError{key.api, key.code}, n.(*atomic.Int64).Load())
		})
	}
}

// APIError is an error code in the responses of an API.
type APIError struct {
	Key  int16
	Code protocol.ErrorCode
}

// Error counts an error code in a response. Any goroutine may call it.
func (m *Metrics) Error(key int16, code protocol.ErrorCode) {
	if m == nil || code == protocol.None {
		return
	}
	k := errorKey{key, code}
	n, ok := m.errors.Load(k)
	if !ok {
		n, _ = m.errors.LoadOrStore(k, new(atomic.Int64))
	}
	n.(*atomic.Int64).Add(1)
}

// errorsOf counts every error code in a response, as Kafka does: there may be one per partition.
// It reports whether there was any.
func (m *Metrics) errorsOf(key int16, resp kmsg.Response) (found bool) {
	if m == nil {
		return false
	}
	add := func(code int64) {
		found = found || code != 0
		m.Error(key, protocol.ErrorCode(code))
	}
	if p, ok := resp.(*kmsg.ProduceResponse); ok { // fast path without reflection
		for i := range p.Topics {
			for j := range p.Topics[i].Partitions {
				add(int64(p.Topics[i].Partitions[j].ErrorCode))
			}
		}
		return found
	}
	v := reflect.ValueOf(resp).Elem()
	codesOf(key, v.Type()).walk(v, add)
	return found
}

// hasCode reports whether a response contains the error code at any level.
func hasCode(resp kmsg.Response, code protocol.ErrorCode) (has bool) {
	v := reflect.ValueOf(resp).Elem()
	codesOf(resp.Key(), v.Type()).walk(v, func(c int64) { has = has || protocol.ErrorCode(c) == code })
	return has
}

// codes locates the error code fields of a struct type.
type codes struct {
	fields []int // indexes of this struct's own error code fields
	nested []nestedCodes
}

// nestedCodes is a field that contains error codes: a struct, or a slice of structs.
type nestedCodes struct {
	field int
	slice bool
	codes *codes
}

// knownCodes caches codes by API key, since each API has one response type.
var knownCodes [apiKeys]atomic.Pointer[codes]

func codesOf(key int16, t reflect.Type) *codes {
	c := knownCodes[key].Load()
	if c == nil {
		c = findCodes(t)
		knownCodes[key].Store(c)
	}
	return c
}

func findCodes(t reflect.Type) *codes {
	c := new(codes)
	for i := range t.NumField() {
		f := t.Field(i)
		if f.Name == "ErrorCode" && f.Type.Kind() == reflect.Int16 {
			c.fields = append(c.fields, i)
			continue
		}
		elem, slice := f.Type, f.Type.Kind() == reflect.Slice
		if slice {
			elem = elem.Elem()
		}
		if !f.IsExported() || elem.Kind() != reflect.Struct {
			continue
		}
		if nested := findCodes(elem); len(nested.fields)+len(nested.nested) > 0 {
			c.nested = append(c.nested, nestedCodes{i, slice, nested})
		}
	}
	return c
}

// walk calls f for every non-zero error code in v.
func (c *codes) walk(v reflect.Value, f func(int64)) {
	for _, i := range c.fields {
		if code := v.Field(i).Int(); code != 0 {
			f(code)
		}
	}
	for i := range c.nested {
		n := &c.nested[i]
		field := v.Field(n.field)
		if !n.slice {
			n.codes.walk(field, f)
			continue
		}
		for j := range field.Len() {
			n.codes.walk(field.Index(j), f)
		}
	}
}

// waitingProduces and waitingFetches count requests that start (+1) or stop (-1) waiting.
func (m *Metrics) waitingProduces(n int64) {
	if m != nil {
		m.WaitingProduces.Add(n)
	}
}

func (m *Metrics) waitingFetches(n int64) {
	if m != nil {
		m.WaitingFetches.Add(n)
	}
}
