package load

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// The vocabulary of the events. Earlier entries are more frequent.
var (
	eventServices = []string{"api-gateway", "checkout", "catalog", "search", "accounts", "payments", "inventory", "shipping", "reviews"}
	eventRegions  = []string{"eu-west-1", "us-east-1", "us-west-2", "ap-south-1"}
	eventMethods  = []string{"GET", "GET", "POST", "PUT", "DELETE"}
	eventRoutes   = []string{"products", "carts", "orders", "users", "sessions", "invoices", "shipments", "coupons", "wishlists"}
	eventStatuses = []int{200, 200, 200, 201, 204, 304, 400, 401, 404, 429, 500, 503}
	eventCauses   = []string{"connection reset by peer", "context deadline exceeded", "too many open connections", "deadlock detected"}
	eventAgents   = []string{
		"Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/131.0.0.0 Safari/537.36",
		"Mozilla/5.0 (iPhone; CPU iPhone OS 18_1 like Mac OS X) AppleWebKit/605.1.15 (KHTML, like Gecko) Mobile/15E148",
		"Mozilla/5.0 (X11; Linux x86_64; rv:133.0) Gecko/20100101 Firefox/133.0",
		"okhttp/4.12.0", "python-requests/2.32.3", "curl/8.11.0",
	}
)

// Events generates the JSON log events of an imaginary web shop: requests, queries and errors of about 500 bytes on average. As in real
// logs, field names and a small vocabulary repeat, while ids, times and measurements do not. Events belongs to one goroutine.
type Events struct {
	rng *rand.Rand
	now time.Time
}

// NewEvents returns a generator. The same seed gives the same events.
func NewEvents(seed uint64) *Events {
	return &Events{rng: rand.New(rand.NewPCG(seed, 0)), now: time.Date(2025, time.March, 3, 9, 0, 0, 0, time.UTC)}
}

// skewed returns a number below n; small numbers are more likely.
func (e *Events) skewed(n int) int {
	f := e.rng.Float64()
	return int(f * f * float64(n))
}

func pick[T any](e *Events, from []T) T { return from[e.skewed(len(from))] }

// Append appends the next event and a newline to b.
func (e *Events) Append(b []byte) []byte {
	r := e.rng
	e.now = e.now.Add(time.Duration(r.ExpFloat64() * float64(time.Millisecond)))
	service, route, kind := pick(e, eventServices), pick(e, eventRoutes), r.IntN(100)
	b = fmt.Appendf(b, `{"timestamp":%q,"service":%q,"host":"%s-%d.prod.internal","region":%q,"trace_id":"%016x%016x","span_id":"%016x",`,
		e.now.Format("2006-01-02T15:04:05.000Z"), service, service, r.IntN(12), pick(e, eventRegions), r.Uint64(), r.Uint64(), r.Uint64())
	b = fmt.Appendf(b, `"user_id":%d,"duration_ms":%.2f,`, 100_000+e.skewed(900_000), 40*r.ExpFloat64())
	switch {
	case kind < 70:
		b = fmt.Appendf(b, `"level":"INFO","message":"request completed","http":{"method":%q,"path":"/api/v2/%s/%d","status":%d,`,
			pick(e, eventMethods), route, e.skewed(50_000), pick(e, eventStatuses))
		b = fmt.Appendf(b, `"response_bytes":%d,"client_ip":"10.%d.%d.%d","user_agent":%q}`,
			e.skewed(60_000), e.skewed(8), r.IntN(256), r.IntN(256), pick(e, eventAgents))
	case kind < 95:
		b = fmt.Appendf(b, `"level":"DEBUG","message":"query executed","db":{"system":"postgresql","rows":%d,"cached":%t,`+
			`"statement":"SELECT id, status, updated_at FROM %s WHERE owner_id = $1 ORDER BY updated_at DESC LIMIT %d"}`,
			e.skewed(200), r.IntN(3) == 0, route, 10<<r.IntN(4))
	default:
		b = fmt.Appendf(b, `"level":"ERROR","message":"cannot update %s %d: %s","attempt":%d,"stack":[`,
			route, e.skewed(50_000), pick(e, eventCauses), 1+e.skewed(5))
		for range 3 + r.IntN(8) {
			b = fmt.Appendf(b, `"com.example.shop.%s.Handler.process(Handler.java:%d)",`, pick(e, eventRoutes), 20+7*e.skewed(40))
		}
		b = append(b, `"java.base/java.lang.Thread.run(Thread.java:840)"]`...)
	}
	return append(b, "}\n"...)
}
