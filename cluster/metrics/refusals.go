package metrics

import (
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"
)

// A refused scraper sees only that the target is down, and the metrics cannot tell it why. So the cluster's health does.

const (
	// minRefusals is the number of refusals from which health warns. Fewer are more likely a person's than a scraper's.
	minRefusals = 3
	// refusalsFor is how long refusals count after the last one.
	refusalsFor = 10 * time.Minute
)

// ProbeQuery marks a request that only tests whether scrapes need a login. Its refusal does not count.
const ProbeQuery = "probe"

// refusals counts refused scrapes, until the host of the last one is served. Any goroutine may use it.
type refusals struct {
	mu    sync.Mutex
	count int
	// host, status and at describe the last one.
	host   string
	status int
	at     time.Time
}

// note records the result of Endpoint.admit for a scrape.
func (f *refusals) note(r *http.Request, status int, now time.Time) {
	host, _, _ := net.SplitHostPort(r.RemoteAddr) // a TCP address has a port
	refused := status == http.StatusUnauthorized || status == http.StatusForbidden
	f.mu.Lock()
	defer f.mu.Unlock()
	if served := status == http.StatusOK && host == f.host; served || now.Sub(f.at) >= refusalsFor {
		f.count = 0
	}
	if refused && r.URL.RawQuery != ProbeQuery {
		f.count, f.host, f.status, f.at = f.count+1, host, status, now
	}
}

func (f *refusals) warnings(now time.Time) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.count < minRefusals || now.Sub(f.at) >= refusalsFor {
		return nil
	}
	return []string{fmt.Sprintf("it refuses the scrapes of %s with status %d: give the scraper a user with Describe on the cluster, "+
		"or set metrics.allow.anonymous=true", f.host, f.status)}
}

// Warnings describes the scrapes that the endpoint keeps refusing.
func (e *Endpoint) Warnings() []string {
	if e == nil {
		return nil
	}
	return e.refusals.warnings(time.Now())
}
