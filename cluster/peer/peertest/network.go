// Package peertest is a network in memory. Nodes of one process call each other over it as over
// sockets: it delays what they send, cuts them from each other, breaks connections and lets nodes
// crash. With a manual clock and one seed, the same things happen in the same order each time.
//
// It behaves like TCP. What a node sends over one connection arrives in order, late or not at all;
// after a cut it may still arrive, though its sender has given up long ago. The other node serves
// the requests of a connection one after another.
package peertest

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
	"kserver/internal/clock"
)

// Handler serves the requests a node gets. It calls answer once, then or later, on any goroutine.
type Handler func(req kmsg.Request, answer func(kmsg.Response))

// Network connects nodes. All methods are safe for concurrent use. Functions of nodes run on
// goroutines of the clock, and never while the network holds its lock.
type Network struct {
	clock clock.Clock

	mu       sync.Mutex
	rand     *rand.Rand
	nodes    map[int32]*node
	conns    []*conn                     // open ones, in the order they were made
	cut      map[direction]bool          // where nothing passes
	held     []*pipe                     // with messages that wait for the end of a cut
	min, max time.Duration               // delay of a message
	slow     map[slowness]time.Duration  // added to it
	distance map[direction]time.Duration // added to it, too
	loss     float64                     // probability that a request breaks its connection
}

// direction is a way from one node to another.
type direction struct{ from, to int32 }

// slowness is of the messages to a node over connections of one class.
type slowness struct {
	class string
	to    int32
}

// Machine is what a node does with connections. The functions may be nil.
type Machine struct {
	// Accept begins to serve a connection from a node to a port of this one. closed is called when
	// the other end has closed it. Accept must not use the network.
	Accept func(from, port int32) (serve Handler, closed func())
	// Disconnected is told of connections to other nodes that close, as peer.Config.Disconnected is.
	Disconnected func(to peer.Node, class string)
}

// node is one life of a node, from Join to Crash.
type node struct {
	id int32
	Machine
}

// NewNetwork returns a network without nodes, cuts, delay and loss.
func NewNetwork(c clock.Clock, seed uint64) *Network {
	return &Network{
		clock: c, rand: rand.New(rand.NewPCG(seed, 0)), nodes: map[int32]*node{},
		cut: map[direction]bool{}, slow: map[slowness]time.Duration{}, distance: map[direction]time.Duration{},
	}
}

// Join adds a node that serves the same on all ports, see Add.
func (n *Network) Join(id int32, serve Handler) peer.Client {
	return n.Add(id, Machine{Accept: func(_, _ int32) (Handler, func()) { return serve, nil }})
}

// Add adds a node, or starts it again after Crash. It is reached by the ID of a peer.Node, whose
// host does not matter. The client is how the node calls others.
func (n *Network) Add(id int32, m Machine) peer.Client {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.nodes[id] != nil {
		panic("peertest: the node is there already")
	}
	n.nodes[id] = &node{id, m}
	return &client{n: n, node: n.nodes[id]}
}

// Crash ends a node without a word to its own functions: none runs any more. The others see their
// connections to it close.
func (n *Network) Crash(id int32) {
	n.mu.Lock()
	defer n.mu.Unlock()
	gone := n.nodes[id]
	delete(n.nodes, id)
	for _, c := range slices.Clone(n.conns) {
		switch {
		case c.from == gone:
			c.abandon()
		case c.server == gone && gone != nil:
			c.back.send(c.lost)
		}
	}
}

// SetDelay sets how long a message takes, one way.
func (n *Network) SetDelay(min, max time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.min, n.max = min, max
}

// SetDistance adds a delay to each message between two nodes, both ways. Heal does not end it.
func (n *Network) SetDistance(a, b int32, delay time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.distance[direction{a, b}], n.distance[direction{b, a}] = delay, delay
}

// Slow adds a delay to what a node gets over connections of one class, until Heal.
func (n *Network) Slow(class string, to int32, by time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.slow[slowness{class, to}] = by
}

// SetLoss sets the probability that a connection breaks when a request is sent. The request arrives
// in half of these cases.
func (n *Network) SetLoss(p float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.loss = p
}

// Cut lets nothing pass from one node to another. What is sent waits for Heal. Call it twice to cut
// both ways.
func (n *Network) Cut(from, to int32) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[direction{from, to}] = true
}

// Isolate cuts a node from all others, both ways.
func (n *Network) Isolate(id int32) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for other := range n.nodes {
		if other != id {
			n.cut[direction{id, other}], n.cut[direction{other, id}] = true, true
		}
	}
}

// Heal ends all cuts, and what Slow did.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.cut)
	clear(n.slow)
	held := n.held
	n.held = nil
	for _, p := range held {
		waiting := p.held
		p.held = nil
		for _, f := range waiting {
			p.send(f)
		}
	}
}

// pipe is one direction of a connection: functions run at its other end in the order they were
// sent. Its fields are guarded by Network.mu.
type pipe struct {
	n *Network
	direction
	class string
	onWay []func()
	held  []func()  // by a cut
	last  time.Time // when the last of onWay arrives
}

// send has f run at the other end. n.mu is held.
func (p *pipe) send(f func()) {
	n := p.n
	if n.cut[p.direction] || len(p.held) > 0 {
		if len(p.held) == 0 {
			n.held = append(n.held, p)
		}
		p.held = append(p.held, f)
		return
	}
	delay := n.min + n.distance[p.direction] + n.slow[slowness{p.class, p.to}]
	if n.max > n.min {
		delay += time.Duration(n.rand.Int64N(int64(n.max - n.min)))
	}
	now := n.clock.Now()
	if at := now.Add(delay); at.After(p.last) {
		p.last = at
	}
	p.onWay = append(p.onWay, f)
	n.clock.AfterFunc(p.last.Sub(now), p.arrive)
}

// arrive runs what is next, which need not be what the timer was set for: timers of a system clock
// that are due at the same time run in any order.
func (p *pipe) arrive() {
	p.n.mu.Lock()
	f := p.onWay[0]
	p.onWay = p.onWay[1:]
	p.n.mu.Unlock()
	f()
}
