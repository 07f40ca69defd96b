package front

import (
	"kserver/cluster/api/handlers"
	"kserver/netio"
)

// As in Kafka, the requests of a connection are handled one at a time, except that a request may
// start while earlier ones of the same handlers.Pipeline wait for their writes to become durable. Any
// other request waits here until those are complete, so that it sees their effects:
//
//	Produce, Produce ... Request -> order.wait -> (last response) -> next -> handle
//
// At most one request waits, because it blocks the connection's later requests. netio limits the number
// and the memory of the requests in progress.

// order is the request ordering state of a connection. It belongs to the connection's loop.
type order struct {
	pending  int               // pipelined requests in progress
	bytes    int               // of their frames
	pipeline handlers.Pipeline // of those requests
	queued   *netio.Request
}

// wait queues nr if requests of another pipeline than p are in progress, and reports whether it did.
// delayed means that nr already holds the connection.
func (o *order) wait(nr *netio.Request, p handlers.Pipeline, delayed bool) bool {
	if o.pending == 0 || o.pipeline == p {
		return false
	}
	nr.Keep()
	if !delayed {
		nr.Hold()
	}
	o.queued = nr
	return true
}

// overlapBytes limits the frames of the overlapping requests of a connection, except for Produce. Their decoded copies wait with
// them, and no budget covers those.
const overlapBytes = 2 * loopFrameBytes

// take removes and returns the queued request, or nil if there is none.
func (o *order) take() *netio.Request {
	nr := o.queued
	o.queued = nil
	return nr
}

// next handles the queued request once all pipelined requests are complete. Their responses may
// have throttled the connection.
func (f *connHandler) next(k *conn) {
	if k.order.queued == nil || k.order.pending > 0 {
		return
	}
	nr := k.order.take()
	if !f.delay(nr, k, true) {
		f.handle(nr, k, true)
	}
}
