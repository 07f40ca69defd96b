package control

import (
	"syscall"
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/internal/clock"
)

// TestPortProbes plays events: the broker's second port (o)pens, (r)efuses or (d)rops packets; the broker sends two
// (h)eartbeats, gets a (n)ew epoch, or (c)loses its connection. Its first port always refuses.
func TestPortProbes(t *testing.T) {
	t.Parallel()
	for events, want := range map[string]bool{
		"ohrc": true, "ohcr": true, "rhohrc": true,
		"ohc": false, "ohrh": false, "ohdc": false, "rhc": false, "ohchr": false, "ohnrhc": false,
	} {
		now, gone := clock.NewManual(time.Unix(1_000_000, 0)), false
		ports := map[int32]error{1: syscall.ECONNREFUSED}
		b := &metadata.Broker{ID: 2, Endpoints: []metadata.Endpoint{{Port: 1}, {Port: 2}}}
		p := &portProbes{
			connect: func(to peer.Node, _ time.Duration, done func(error)) { done(ports[to.Port]) },
			clock:   now, unreachable: func(int32, int64) { gone = true }, brokers: map[int32]*brokerPort{},
		}
		for _, event := range events {
			switch event {
			case 'h':
				p.heard(b)
				now.Advance(100 * time.Millisecond)
				p.heard(b)
			case 'n':
				b.Epoch++
			case 'c':
				p.probe(b.ID)
			default:
				ports[2] = map[rune]error{'r': syscall.ECONNREFUSED, 'd': peer.ErrTimeout}[event]
			}
			now.Advance(100 * time.Millisecond)
		}
		if now.Advance(probeTimeout); gone != want {
			t.Errorf("%s: gone is %v", events, gone)
		}
	}
}
