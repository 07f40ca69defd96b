package sim

import (
	"bytes"
	"errors"
	"net/netip"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/handlers"
	"kserver/cluster/peer/peertest"
	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/internal/serial"
	"kserver/protocol"
)

// conn is the server side of a connection. It replaces the connection front.
type conn struct {
	r       *running
	client  handlers.Client
	loop    serial.Executor
	current *exchange // nil between requests
}

// accept serves a connection to one of the node's ports.
func (r *running) accept(from, port int32) (serve peertest.Handler, closed func()) {
	c := &conn{r: r, loop: r.executor(50 * time.Microsecond)}
	c.client.Listener, c.client.From, c.client.Principal = clientListener, handlers.Clients, r.w.principal(from, port)
	c.client.Addr, c.client.Host = netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, 1}), 40000), "/10.0.0.1"
	if port == controllerPort {
		c.client.Listener, c.client.From = controllerListener, handlers.Controllers
	}
	return c.handle, func() {
		c.loop.Post(func() {
			c.client.Disconnected(r.Requests(), false)
			if c.current != nil {
				c.current.req.Cancel()
			}
		})
	}
}

// exchange is one request to a node's handlers, with the return path for its response. It implements
// handlers.Responder, as the connection front does over sockets.
type exchange struct {
	c      *conn
	req    *handlers.Request
	kind   kmsg.Response
	answer func(kmsg.Response)
	head   int // size of the response header in bytes
	out    bytes.Buffer
	due    func()
	stop   func() // stops Await's timer
	done   bool
	broken bool // a part of the response could not be read from a dead disk, so the client gets none
}

// handle passes a request to the handlers. Client requests wait until the broker serves, like
// connections in a listen backlog.
func (c *conn) handle(req kmsg.Request, answer func(kmsg.Response)) {
	if c.client.From == handlers.Clients && !c.r.serves() {
		c.r.early = append(c.r.early, func() { c.handle(req, answer) })
		return
	}
	w, node := c.r.w, c.r.machine.id
	api := handlers.Lookup(req.Key())
	if api == nil || !api.Serves(req.GetVersion()) || api.From&c.client.From == 0 {
		w.failf("node %d does not serve version %d of %s at %s", node, req.GetVersion(), protocol.APIName(req.Key()), c.client.Listener)
	}
	x := &exchange{c: c, kind: req.ResponseKind(), answer: answer}
	x.head = len(protocol.AppendResponseHeader(nil, req.Key(), req.GetVersion(), 0))
	h := protocol.RequestHeader{Key: req.Key(), Version: req.GetVersion()}
	broker := c.r.Requests()
	x.req = handlers.NewRequest(h, req.AppendTo(nil), &c.client, x, broker.Logger)
	x.req.Metrics = &broker.Metrics
	c.loop.Post(func() {
		c.current = x
		if api.Mode == handlers.OnWorker {
			x.req.Async()
			broker.Workers(0, func() { api.Run(broker, x.req) })
			return
		}
		api.Run(broker, x.req)
	})
}

// Post implements handlers.Responder.
func (x *exchange) Post(f func()) { x.c.loop.Post(f) }

// Await implements handlers.Responder.
func (x *exchange) Await(d time.Duration, due, late func()) {
	x.due = due
	x.stop = x.c.r.AfterFunc(d, func() {
		x.c.loop.Post(func() {
			if !x.done && x.stop != nil {
				late() // does nothing if the response is already due
			}
		})
	})
}

// Due implements handlers.Responder.
func (x *exchange) Due() {
	x.c.loop.Post(func() {
		if x.stop != nil {
			x.stop()
			x.stop = nil
		}
		if !x.done {
			x.due()
		}
	})
}

// Write implements handlers.Responder.
func (x *exchange) Write(p []byte) { x.out.Write(p) }

// File implements handlers.Responder.
func (x *exchange) File(r *engine.Range) {
	defer r.Release()
	b := make([]byte, r.Len())
	if _, err := r.ReadAt(b, r.Offset()); errors.Is(err, errDeadDisk) {
		x.broken = true
	} else if err != nil && !x.c.r.fault.Crashed() {
		x.c.r.w.failf("node %d: cannot read a file range of a fetch response: %w", x.c.r.machine.id, err)
	}
	x.out.Write(b)
}

// Send implements handlers.Responder.
func (x *exchange) Send() {
	if !x.end() || x.broken {
		return
	}
	if err := x.kind.ReadFrom(x.out.Bytes()[x.head:]); err != nil {
		x.c.r.w.failf("node %d: cannot decode the response to %s: %w", x.c.r.machine.id, protocol.APIName(x.kind.Key()), err)
	}
	x.answer(x.kind)
}

func (x *exchange) end() bool {
	if x.done {
		return false
	}
	x.done = true
	if x.stop != nil {
		x.stop()
	}
	if x.c.current == x {
		x.c.current = nil
	}
	return true
}

// ChargeMemory implements handlers.Responder.
func (x *exchange) ChargeMemory(int64) {}

// HasMemory implements handlers.Responder.
func (x *exchange) HasMemory(int64) bool { return true }

// Detach implements handlers.Responder.
func (x *exchange) Detach(body []byte) []byte { return bytes.Clone(body) }

// Loop implements handlers.Responder. A stepped engine has its own.
func (x *exchange) Loop() engine.EventLoop { return nil }

// Attempt implements handlers.Responder. Like an event loop, it sometimes skips the work.
func (x *exchange) Attempt(work, then func()) {
	if x.c.r.w.savesHandOff() {
		work()
	}
	then()
}

// Proceed implements handlers.Responder.
func (x *exchange) Proceed() {}

// NoResponse implements handlers.Responder.
func (x *exchange) NoResponse() { x.end() }

// Close implements handlers.Responder. No simulated client gives a broker a reason to close its connection, so it
// fails the simulation, unless the broker sends the client away. That client runs into its timeout.
func (x *exchange) Close(err error) {
	if err == replica.ErrMayBeReplaced {
		x.end()
		return
	}
	x.c.r.w.failf("node %d closes a connection because of a %s request: %w", x.c.r.machine.id, protocol.APIName(x.kind.Key()), err)
}
