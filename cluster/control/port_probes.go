package control

import (
	"errors"
	"sync"
	"syscall"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/internal/clock"
)

// portProbes is how a dedicated controller probes brokers. It has no credentials for their listeners, so it only opens a
// TCP connection. A firewall may reject that while the broker is alive, so a refusal counts only at a port that has
// accepted this controller in the same broker epoch. Without such a port, the broker's session must expire.
type portProbes struct {
	connect func(to peer.Node, timeout time.Duration, done func(error))
	clock   clock.Clock
	// unreachable is as in failureDetector.
	unreachable func(broker int32, epoch int64)

	mu      sync.Mutex
	brokers map[int32]*brokerPort
}

// brokerPort is the search for an open port of one registration. portProbes.mu guards it.
type brokerPort struct {
	epoch      int64
	open       *peer.Node // nil until one is found
	attempts   int
	next       time.Time // of the next attempt
	backoff    clock.Backoff
	heartbeats int
}

// maxPortBackoff is the longest time between two attempts to find an open port of a broker.
const maxPortBackoff = time.Minute

// heard is called for each heartbeat of an unfenced broker. It tries the broker's listeners in turn, until one accepts.
func (p *portProbes) heard(b *metadata.Broker) {
	p.mu.Lock()
	port, now := p.brokers[b.ID], p.clock.Now()
	if port == nil || port.epoch != b.Epoch {
		port = &brokerPort{epoch: b.Epoch, backoff: clock.Backoff{Min: probeBackoff, Max: maxPortBackoff}}
		p.brokers[b.ID] = port
	}
	port.heartbeats++
	if port.open != nil || now.Before(port.next) || len(b.Endpoints) == 0 {
		p.mu.Unlock()
		return
	}
	e := b.Endpoints[port.attempts%len(b.Endpoints)]
	port.attempts, port.next = port.attempts+1, now.Add(port.backoff.Next())
	p.mu.Unlock()
	node := peer.Node{ID: b.ID, Host: e.Host, Port: int32(e.Port)}
	p.connect(node, probeTimeout, func(err error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if err == nil && port.open == nil {
			port.open = &node
		}
	})
}

// probe is called when the connection with a broker's heartbeats has closed. An accepted connection does not show that the broker
// is alive, so only a refusal, another heartbeat or probeTimeout ends the attempts.
func (p *portProbes) probe(id int32) {
	before := p.state(id)
	if before.open == nil {
		return
	}
	repeatProbe(p.clock, probeTimeout, func(timeout time.Duration, retry func()) {
		p.connect(*before.open, timeout, func(err error) {
			switch {
			case p.state(id).heartbeats != before.heartbeats:
			case errors.Is(err, syscall.ECONNREFUSED):
				p.unreachable(id, before.epoch)
			default:
				retry()
			}
		})
	})
}

func (p *portProbes) state(id int32) brokerPort {
	p.mu.Lock()
	defer p.mu.Unlock()
	if port := p.brokers[id]; port != nil {
		return *port
	}
	return brokerPort{}
}
