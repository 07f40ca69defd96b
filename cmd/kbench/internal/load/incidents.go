package load

import (
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Incidents collects what held the clients of a run back without failing a record. It is safe for
// concurrent use. A nil *Incidents discards everything.
type Incidents struct {
	mu   sync.Mutex
	seen Seen
}

// Seen is what Incidents has collected.
type Seen struct {
	Throttled       int64 // responses with a throttle time
	LongestThrottle time.Duration
	ConnectError    error // of the last connection that the real driver could not open
	Repeated        error // the last error after which a replay has sent batches again
}

var (
	_ kgo.HookBrokerThrottle = (*Incidents)(nil)
	_ kgo.HookBrokerConnect  = (*Incidents)(nil)
)

// Seen returns the incidents so far.
func (i *Incidents) Seen() Seen {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.seen
}

// throttled notes the throttle time of a response, which is usually 0.
func (i *Incidents) throttled(d time.Duration) {
	if i == nil || d <= 0 {
		return
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.seen.Throttled++
	i.seen.LongestThrottle = max(i.seen.LongestThrottle, d)
}

// repeated needs an i that is not nil.
func (i *Incidents) repeated(cause error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.seen.Repeated = cause
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle.
func (i *Incidents) OnBrokerThrottle(_ kgo.BrokerMetadata, d time.Duration, _ bool) { i.throttled(d) }

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (i *Incidents) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if i == nil || err == nil || cutOff(err) {
		return
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.seen.ConnectError = err
}
