package cluster

import (
	"context"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/histogram"
	"kserver/internal/lag"
)

// Figures are the statistics of this node for live monitoring.
type Figures struct {
	ID int32 // node.id
	// These counters never decrease. BytesIn and BytesOut count bytes of record batches.
	BytesIn, BytesOut, Records, Requests int64
	// Produce is the latency of Produce requests, Commits the latency of disk syncs.
	Produce, Commits histogram.Snapshot

	Connections int64
	Saturated   []string // resources that clients wait for, sorted
	UnderMinISR int      // partitions led by this broker that are under min ISR
	// CertificatesExpire is the earliest expiry of a listener certificate, or zero if there is none.
	CertificatesExpire time.Time
}

// Figures returns the current statistics. Any goroutine may call it.
func (b *Broker) Figures() Figures {
	f := Figures{ID: b.cfg.Broker.NodeID, Connections: b.front.Stats().Connections, UnderMinISR: b.replicas.Counts().UnderMinISR, CertificatesExpire: b.security.Expiry()}
	for _, t := range b.replicas.Traffic() {
		f.BytesIn += t.BytesIn
		f.BytesOut += t.BytesOut
		f.Records += t.MessagesIn
	}
	for key, times := range b.requests.Metrics.Times() {
		f.Requests += times.Count()
		if key == int16(kmsg.Produce) {
			f.Produce = *times
		}
	}
	for _, d := range b.logs.Dirs() {
		f.Commits.Merge(&d.Commits.Took)
	}
	for resource, yes := range b.front.Saturated() {
		if yes {
			f.Saturated = append(f.Saturated, resource)
		}
	}
	slices.Sort(f.Saturated)
	return f
}

// GroupLag computes the lag of the groups that this broker coordinates. It may be called between
// Start and Stop.
func (b *Broker) GroupLag(ctx context.Context) (lag.Report, error) { return b.lag.read(ctx) }

// Dial connects an in-process client to a listener of this broker, or to the same listener of
// another broker. The client presents no certificate and must authenticate like any other client.
func (b *Broker) Dial(ctx context.Context, listener, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if e := b.env.Endpoints[listener]; address == net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))) {
		address = b.own(listener) // the advertised name may not be reachable from this host
	}
	return b.security.Dial(ctx, listener, host, address)
}

// own returns the local address of one of this broker's listeners.
func (b *Broker) own(listener string) string {
	for _, l := range b.Listening() {
		name, address, _ := strings.Cut(l, "://")
		host, port, err := net.SplitHostPort(address)
		if name != listener || err != nil {
			continue
		}
		if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
			host = "localhost"
		}
		return net.JoinHostPort(host, port)
	}
	return ""
}
