package front

import (
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"kserver/cluster/api/handlers"
	"kserver/protocol"
)

// A client that does not ask ApiVersions may send a request that is not served. The broker can only close the connection, and some
// clients hide that from their application. So the cluster's health names such requests.

const (
	// maxUnserved is the number of requests that are named, and unservedFor how long each is.
	maxUnserved = 3
	unservedFor = 10 * time.Minute
)

// unservedRequests holds the latest requests that were not served. Any goroutine may use it.
type unservedRequests struct {
	mu     sync.Mutex
	latest []unservedRequest // oldest first
}

type unservedRequest struct {
	warning string
	at      time.Time
}

// note records a request. It leaves out the keys that Kafka does not have, which are more likely a port scanner's than a client's.
func (u *unservedRequests) note(h *protocol.RequestHeader, host netip.Addr, now time.Time) {
	name := protocol.APIName(h.Key)
	if name == protocol.UnknownAPIName {
		return
	}
	advice := "upgrade the client"
	if api := handlers.Lookup(h.Key); api != nil && !api.Serves(h.Version) {
		advice = fmt.Sprintf("it must use a version from %d to %d", api.Min, api.Max)
	}
	warning := fmt.Sprintf("client %q at %s has sent %s version %d, which is not served: %s", shortClientID(h), host, name, h.Version, advice)

	u.mu.Lock()
	defer u.mu.Unlock()
	u.latest = slices.DeleteFunc(u.latest, func(r unservedRequest) bool { return r.warning == warning })
	u.latest = append(u.latest, unservedRequest{warning, now})
	u.latest = u.latest[max(0, len(u.latest)-maxUnserved):]
}

// warnings returns a sentence for each recent request.
func (u *unservedRequests) warnings(now time.Time) (sentences []string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, r := range u.latest {
		if now.Sub(r.at) < unservedFor {
			sentences = append(sentences, r.warning)
		}
	}
	slices.Sort(sentences) // so that a report changes only when the set does
	return sentences
}

// Unserved describes the requests for which clients have lately lost their connections, because the broker does not serve them.
func (f *Front) Unserved() []string { return f.handler.unserved.warnings(time.Now()) }

// shortClientID returns the start of a client id, which may have 32 KiB.
func shortClientID(h *protocol.RequestHeader) string {
	if h.ClientID == nil {
		return ""
	}
	return fmt.Sprintf("%.64s", *h.ClientID)
}
