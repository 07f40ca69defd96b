// Package peertest simulates a network in memory. Nodes in one process call each other as they would
// over sockets. The network can delay messages, partition nodes, break connections and crash nodes.
// With a manual clock and a fixed seed, it is deterministic.
//
// It behaves like TCP. Messages on one connection arrive in order, but may be late or lost. After a
// partition heals, a message may still arrive although its sender gave up long ago. The server handles
// the requests of a connection one at a time.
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

// Handler serves a node's requests. It must call answer once, immediately or later, on any goroutine.
type Handler func(req kmsg.Request, answer func(kmsg.Response))

// Network connects nodes. All methods are safe for concurrent use. The nodes' callbacks run on the
// clock's goroutines and, except for Machine.Accept, never with the network's lock held.
type Network struct {
	clock clock.Clock

	mu       sync.Mutex
	rand     *rand.Rand
	nodes    map[int32]*node
	conns    []*conn                     // open ones, in the order they were made
	cut      map[direction]bool          // the partitioned directions
	held     []*pipe                     // pipes with messages that wait for a network partition to heal
	min, max time.Duration               // delay of a message
	slow     map[slowness]time.Duration  // extra delay, from Slow
	slowNode map[int32]time.Duration     // extra delay, from SlowNode
	distance map[direction]time.Duration // extra delay, from SetDistance
	loss     float64                     // probability that a request breaks its connection
}

// direction is a one-way path from one node to another.
type direction struct{ from, to int32 }

// slowness identifies the messages to one node on connections of one class.
type slowness struct {
	class string
	to    int32
}

// Machine holds a node's connection callbacks. The functions may be nil.
type Machine struct {
	// Accept accepts a connection from another node to a port of this node. closed is called when the
	// client closes the connection. Accept must not use the network.
	Accept func(from, port int32) (serve Handler, closed func())
	// Disconnected is called when an outgoing connection is lost, like peer.Config.Disconnected.
	Disconnected func(to peer.Node, class string)
}

// node is one incarnation of a node, from Join to Crash.
type node struct {
	id int32
	Machine
}

// NewNetwork returns an empty network with no partitions, delay or loss.
func NewNetwork(c clock.Clock, seed uint64) *Network {
	return &Network{
		clock: c, rand: rand.New(rand.NewPCG(seed, 0)), nodes: map[int32]*node{},
		cut: map[direction]bool{}, slow: map[slowness]time.Duration{}, distance: map[direction]time.Duration{},
		slowNode: map[int32]time.Duration{},
	}
}

// Join adds a node that uses the same Handler on all ports; see Add.
func (n *Network) Join(id int32, serve Handler) peer.Pool {
	return n.Add(id, Machine{Accept: func(_, _ int32) (Handler, func()) { return serve, nil }})
}

// Add adds a node, or restarts it after Crash, and returns the client for its requests. Nodes are
// addressed by peer.Node.ID; the host is ignored.
func (n *Network) Add(id int32, m Machine) peer.Pool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.nodes[id] != nil {
		panic("peertest: the node already exists")
	}
	n.nodes[id] = &node{id, m}
	return &client{n: n, node: n.nodes[id]}
}

// Crash stops a node abruptly: none of its callbacks runs again. Other nodes see their connections to it close.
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

// Slow adds a delay to the messages that a node receives on connections of one class, until Heal.
func (n *Network) Slow(class string, to int32, by time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.slow[slowness{class, to}] = by
}

// SlowNode adds a delay to all messages from and to a node, until Heal.
func (n *Network) SlowNode(id int32, by time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.slowNode[id] = by
}

// SetLoss sets the probability that a connection breaks when a request is sent. The request arrives
// in half of these cases.
func (n *Network) SetLoss(p float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.loss = p
}

// Cut blocks all messages from one node to another; they are held until Heal. Call it twice to block
// both directions.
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

// Heal undoes Cut, Isolate, Slow and SlowNode.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.cut)
	clear(n.slow)
	clear(n.slowNode)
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
	held  []func()  // held back by a partition
	last  time.Time // arrival time of the last message in onWay
}

// send schedules f to run at the other end. n.mu is held.
func (p *pipe) send(f func()) {
	n := p.n
	if n.cut[p.direction] || len(p.held) > 0 {
		if len(p.held) == 0 {
			n.held = append(n.held, p)
		}
		p.held = append(p.held, f)
		return
	}
	delay := n.min + n.distance[p.direction] + n.slow[slowness{p.class, p.to}] + n.slowNode[p.from] + n.slowNode[p.to]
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

// arrive delivers the oldest message, which may not be the one that this timer was set for: system
// clock timers that are due at the same time run in any order.
func (p *pipe) arrive() {
	p.n.mu.Lock()
	f := p.onWay[0]
	p.onWay = p.onWay[1:]
	p.n.mu.Unlock()
	f()
}
