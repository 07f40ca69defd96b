package front

import (
	"time"

	"kserver/cluster/api/handlers"
	"kserver/engine"
	"kserver/netio"
	"kserver/protocol"
)

// requestContext carries the response of one request back to its connection. It implements
// handlers.Responder. If the handler allows it, the loop reuses the context and its handlers.Request
// for later requests.
type requestContext struct {
	f    *connHandler
	nr   *netio.Request // valid until done is set
	loop *netio.Loop
	conn *conn
	req  *handlers.Request // nil until the header is read
	// began is the loop's time when the request arrived, or when its throttling or queueing ended.
	began time.Time
	size  int // of the request's frame
	done  bool
	// pipelined requests are counted in the connection's order until they end.
	pipelined bool
	holds     bool // the request has blocked the connection's next request
	detached  bool // Detach was called
	onWorker  bool // Handle is called on a worker

	// due and late are the callbacks of Await; timer and runDue run them. spare is the previous
	// handlers.Request. timer, runDue and spare are kept when the context is reused.
	due, late func()
	timer     *netio.Timer
	runDue    func()
	spare     *handlers.Request
}

// newContext takes a context from the free list, or allocates one.
func (f *connHandler) newContext(nr *netio.Request, k *conn) *requestContext {
	var x *requestContext
	if n := len(k.shard.free); n > 0 {
		x = k.shard.free[n-1]
		k.shard.free[n-1] = nil
		k.shard.free = k.shard.free[:n-1]
	} else {
		x = &requestContext{f: f, loop: nr.Conn().Loop()}
	}
	x.nr, x.conn, x.began, x.size = nr, k, x.loop.Now(), len(nr.Frame())
	return x
}

// reuse recycles the context if its request has ended and nothing refers to it. The caller must not
// use the context afterwards.
func (x *requestContext) reuse() {
	if !x.done || x.req == nil || !x.req.Reusable() {
		return
	}
	s := x.conn.shard
	*x = requestContext{f: x.f, loop: x.loop, timer: x.timer, runDue: x.runDue, spare: x.req}
	s.keep(x)
}

// keep adds an unreferenced context to the free list.
func (s *shard) keep(x *requestContext) {
	if len(s.free) < freeContexts {
		s.free = append(s.free, x)
	}
}

// start runs the handler, here or on a worker. The connection's next request waits for the response,
// or in a pipeline only for the handler.
func (x *requestContext) start(api *handlers.API) {
	overlaps := x.mayOverlap()
	if !overlaps {
		x.hold()
		x.conn.waiting = x
	}
	if x.onWorker {
		x.hold()
		x.req.Async()
		x.f.workers.Do(api.Estimate(x.size), func() {
			x.run(api)
			if overlaps {
				x.Post(x.handled)
			}
		})
		return
	}
	x.run(api)
	if overlaps {
		x.handled()
	}
	x.reuse()
}

// mayOverlap reports whether the connection's next request may start before this one has ended. Produce is charged to its quota and
// to the memory budget before that. Other requests are not, so only small ones overlap, and only within the quota.
func (x *requestContext) mayOverlap() bool {
	switch k := x.conn; {
	case !x.pipelined:
		return false
	case x.req.Key == protocol.KeyProduce:
		return true
	default:
		return k.order.bytes <= overlapBytes && !k.throttle.overQuota
	}
}

// hold blocks the connection's next request.
func (x *requestContext) hold() {
	if !x.holds {
		x.nr.Hold()
		x.holds = true
	}
}

// handled lets the next request start when the handler of a pipelined request has returned.
func (x *requestContext) handled() {
	if !x.detached {
		x.Proceed()
	}
}

// run calls the handler.
func (x *requestContext) run(api *handlers.API) {
	defer x.recover()
	api.Run(x.f.broker, x.req)
}

// Post implements handlers.Responder.
func (x *requestContext) Post(f func()) { x.loop.Post(func() { x.call(f) }) }

// Loop implements handlers.Responder.
func (x *requestContext) Loop() engine.EventLoop { return x.loop }

// call runs a handler's callback on the loop.
func (x *requestContext) call(f func()) {
	x.guard(f)
	x.reuse()
}

func (x *requestContext) guard(f func()) {
	defer x.recover()
	f()
}

// Await implements handlers.Responder.
func (x *requestContext) Await(d time.Duration, due, late func()) {
	if x.timer == nil {
		x.timer = x.loop.NewTimer(func() { x.call(x.late) })
		x.runDue = func() { x.call(x.due) }
	}
	x.due, x.late = due, late
	x.timer.Start(d)
}

// Due implements handlers.Responder.
func (x *requestContext) Due() { x.loop.Post(x.runDue) }

// Write implements handlers.Responder.
func (x *requestContext) Write(p []byte) {
	if !x.done {
		x.nr.Response().Write(p)
	}
}

// File implements handlers.Responder.
func (x *requestContext) File(r *engine.Range) {
	if x.done {
		r.Release()
		return
	}
	x.nr.Response().File(r, r.Offset(), r.Len())
}

// ChargeMemory implements handlers.Responder.
func (x *requestContext) ChargeMemory(n int64) {
	if x.onWorker {
		x.nr.ChargeNow(n)
		return
	}
	x.nr.Charge(n)
}

// HasMemory implements handlers.Responder.
func (x *requestContext) HasMemory(n int64) bool { return x.loop.HasMemory(n) }

// Detach implements handlers.Responder.
func (x *requestContext) Detach(body []byte) []byte {
	frame := x.nr.Keep()
	x.hold()
	x.detached = true
	return frame[len(frame)-len(body):]
}

// Attempt implements handlers.Responder.
func (x *requestContext) Attempt(work, then func()) {
	panicked := false
	x.nr.Attempt(func() {
		defer x.recover()
		panicked = true
		work()
		panicked = false
	}, func() {
		if !panicked {
			x.call(then)
		}
	})
}

// Proceed implements handlers.Responder.
func (x *requestContext) Proceed() {
	if x.done {
		return
	}
	// Produce has charged its bytes by now. Other requests are charged with their response, which
	// another goroutine may be building.
	if x.req.Key == protocol.KeyProduce {
		x.pause()
	}
	x.nr.Proceed()
}

// Send implements handlers.Responder.
func (x *requestContext) Send() {
	if x.end(false) {
		x.pause()
		if x.f.loginStep(x.nr, x.conn, true) {
			return
		}
		x.nr.Respond()
		x.f.next(x.conn)
	}
}

// NoResponse implements handlers.Responder.
func (x *requestContext) NoResponse() {
	if x.end(false) {
		x.pause()
		x.nr.NoResponse()
		x.f.next(x.conn)
	}
}

// Close implements handlers.Responder. It ends the request, and closes the connection after the
// earlier responses are sent.
func (x *requestContext) Close(err error) {
	if !x.end(true) {
		return
	}
	c := x.nr.Conn()
	x.f.dropNext(x.conn)
	if x.f.loginStep(x.nr, x.conn, false) {
		return
	}
	x.nr.NoResponse()
	c.Finish(err)
}

// end marks the request as ended; closed means that it closes the connection. It returns false if the
// request had already ended.
func (x *requestContext) end(closed bool) bool {
	if x.done {
		return false
	}
	x.done = true
	if x.late != nil {
		x.timer.Stop()
	}
	if x.req != nil {
		took := time.Since(x.began)
		x.conn.shard.times.Observe(x.req.Key, took)
		if x.req.Key == protocol.KeyProduce {
			x.conn.shard.times.EndProduce(x.req, took)
		}
		x.req.CountUsage(x.size, x.nr.Response().Len(), closed)
	}
	if x.conn.waiting == x {
		x.conn.waiting = nil
	}
	if x.pipelined {
		x.conn.order.pending--
		x.conn.order.bytes -= x.size
	}
	return true
}
