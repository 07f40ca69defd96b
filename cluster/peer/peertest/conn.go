package peertest

import (
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
	"kserver/protocol"
)

// client implements peer.Client for one incarnation of a node.
type client struct {
	n    *Network
	node *node
	// closed is guarded by Network.mu.
	closed bool
}

// conn carries the requests of one class from one node to another. Its fields are guarded by
// Network.mu.
type conn struct {
	n     *Network
	from  *node
	to    peer.Node
	class string

	out, back pipe
	calls     []*call // waiting for a response
	closed    bool    // at the client's end

	server   *node // the node that accepted the connection; nil until the first request arrives
	handle   Handler
	hungUp   func()  // tells the server that the connection is closed; may be nil
	requests []*call // waiting to be passed to handle
	busy     bool    // the Handler has not yet responded to the previous request
}

// call is one request.
type call struct {
	req  kmsg.Request // the server's copy
	kind kmsg.Response
	done func(kmsg.Response, error)
	stop func() // cancels the timeout
}

// Send implements peer.Client.
func (cl *client) Send(to peer.Node, class string, req kmsg.Request, timeout time.Duration, done func(kmsg.Response, error)) {
	n := cl.n
	n.mu.Lock()
	defer n.mu.Unlock()
	if cl.closed {
		n.clock.AfterFunc(0, func() { done(nil, peer.ErrClosed) })
		return
	}
	if n.nodes[cl.node.id] != cl.node {
		return // crashed: nothing runs any more
	}
	x := &call{req: copyRequest(req), kind: req.ResponseKind(), done: done}
	x.kind.SetVersion(req.GetVersion())
	c := n.conn(cl.node, to, class)
	c.calls = append(c.calls, x)
	x.stop = n.clock.AfterFunc(timeout, func() { c.expire(x) })
	if n.loss == 0 || n.rand.Float64() >= n.loss {
		c.out.send(func() { c.arrived(x) })
		return
	}
	if n.rand.IntN(2) == 0 {
		c.out.send(func() { c.arrived(x) })
	}
	c.leave() // the next request makes a new connection
	c.back.send(c.lost)
}

// Abandon implements peer.Pool.
func (cl *client) Abandon(to peer.Node) {
	cl.n.mu.Lock()
	defer cl.n.mu.Unlock()
	for _, c := range cl.n.conns {
		if c.from == cl.node && c.to == to {
			cl.n.clock.AfterFunc(0, func() { c.close(peer.ErrDisconnected) })
		}
	}
}

// Connect implements peer.Pool. The network has no connections without requests, so it sends ApiVersions.
func (cl *client) Connect(to peer.Node, timeout time.Duration, done func(error)) {
	cl.Send(to, "connect", kmsg.NewPtrApiVersionsRequest(), timeout, func(_ kmsg.Response, err error) { done(err) })
}

// Close implements peer.Client. It does not wait for running callbacks.
func (cl *client) Close() {
	cl.n.mu.Lock()
	cl.closed = true
	var ours []*conn
	for _, c := range cl.n.conns {
		if c.from == cl.node {
			ours = append(ours, c)
		}
	}
	cl.n.mu.Unlock()
	for _, c := range ours {
		c.close(peer.ErrClosed)
	}
}

// conn finds or makes a connection. n.mu is held.
func (n *Network) conn(from *node, to peer.Node, class string) *conn {
	for _, c := range n.conns {
		if c.from == from && c.to == to && c.class == class {
			return c
		}
	}
	c := &conn{n: n, from: from, to: to, class: class}
	c.out = pipe{n: n, direction: direction{from.id, to.ID}, class: class}
	c.back = pipe{n: n, direction: direction{to.ID, from.id}, class: class}
	n.conns = append(n.conns, c)
	return c
}

// leave retires the connection, so that the next request opens a new one. n.mu is held.
func (c *conn) leave() {
	if i := slices.Index(c.n.conns, c); i >= 0 {
		c.n.conns = slices.Delete(c.n.conns, i, i+1)
		c.out.send(c.hangUp)
	}
}

// hangUp runs when the server sees that the connection is closed.
func (c *conn) hangUp() {
	c.n.mu.Lock()
	there := c.server != nil && c.n.nodes[c.to.ID] == c.server
	c.n.mu.Unlock()
	if there && c.hungUp != nil {
		c.hungUp()
	}
}

// abandon forgets the calls of a node that crashed. n.mu is held.
func (c *conn) abandon() {
	c.leave()
	c.closed = true
	for _, x := range c.calls {
		x.stop()
	}
	c.calls = nil
}

// close ends the connection at the client's end: all its calls fail.
func (c *conn) close(err error) {
	c.n.mu.Lock()
	c.leave()
	c.closed = true
	failed := c.calls
	c.calls = nil
	c.n.mu.Unlock()
	for _, x := range failed {
		x.end(c, nil, err)
	}
}

// lost runs when the client sees that the server or the network has closed the connection.
func (c *conn) lost() {
	c.n.mu.Lock()
	open := !c.closed
	c.n.mu.Unlock()
	c.close(peer.ErrDisconnected)
	if open && c.from.Disconnected != nil {
		c.from.Disconnected(c.to, c.class)
	}
}

// expire fails a call that has timed out and closes its connection, as package peer does.
func (c *conn) expire(x *call) {
	if c.take(x) {
		x.end(c, nil, peer.ErrTimeout)
		c.close(peer.ErrDisconnected)
	}
}

// take removes a call from the pending calls, and reports whether it was pending.
func (c *conn) take(x *call) bool {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	i := slices.Index(c.calls, x)
	if i >= 0 {
		c.calls = slices.Delete(c.calls, i, i+1)
	}
	return i >= 0
}

func (x *call) end(c *conn, resp kmsg.Response, err error) {
	x.stop()
	if err != nil {
		err = fmt.Errorf("%w: node %d", err, c.to.ID)
	}
	x.done(resp, err)
}

// errRefused is the error for a connection to a node that is not running.
var errRefused = fmt.Errorf("%w: %w", peer.ErrUnreachable, syscall.ECONNREFUSED)

// arrived runs when a request reaches the server.
func (c *conn) arrived(x *call) {
	c.n.mu.Lock()
	there := c.n.nodes[c.to.ID]
	switch {
	case c.server == nil && there == nil:
		c.back.send(func() { c.close(errRefused) })
	case c.server == nil:
		c.server = there
		c.handle, c.hungUp = there.Accept(c.from.id, c.to.Port)
		c.requests = append(c.requests, x)
	case c.server == there:
		c.requests = append(c.requests, x)
	} // otherwise the node has crashed in the meantime, which closed the connection
	c.n.mu.Unlock()
	c.serve()
}

// serve passes the next request to the Handler, unless the previous request has no response yet.
func (c *conn) serve() {
	c.n.mu.Lock()
	if c.busy || len(c.requests) == 0 || c.n.nodes[c.to.ID] != c.server {
		c.n.mu.Unlock()
		return
	}
	x := c.requests[0]
	c.requests, c.busy = c.requests[1:], true
	c.n.mu.Unlock()
	c.handle(x.req, func(resp kmsg.Response) { c.answer(x, resp) })
}

// answer sends the Handler's response to the client.
func (c *conn) answer(x *call, resp kmsg.Response) {
	c.n.mu.Lock()
	if c.n.nodes[c.to.ID] != c.server {
		c.n.mu.Unlock()
		return // crashed
	}
	resp.SetVersion(x.kind.GetVersion())
	body := resp.AppendTo(nil)
	c.busy = false
	c.back.send(func() {
		if !c.take(x) {
			return
		}
		if err := x.kind.ReadFrom(body); err != nil {
			panic(fmt.Sprintf("peertest: response to %s: %v", protocol.APIName(x.req.Key()), err))
		}
		x.end(c, x.kind, nil)
	})
	c.n.mu.Unlock()
	c.serve()
}

// copyRequest copies a request by encoding and decoding it, so that nodes share no memory.
func copyRequest(req kmsg.Request) kmsg.Request {
	out := protocol.NewRequest(req.Key(), req.GetVersion())
	if out == nil {
		panic(fmt.Sprintf("peertest: unknown version %d of %s", req.GetVersion(), protocol.APIName(req.Key())))
	}
	if err := protocol.Decode(out, req.AppendTo(nil)); err != nil {
		panic(fmt.Sprintf("peertest: %v", err))
	}
	return out
}
