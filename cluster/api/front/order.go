package front

import "kserver/netio"

// As in Kafka, the requests of a connection are handled one at a time, except that a Produce may
// start while earlier Produces wait for acknowledgement. Any other request waits here until the
// earlier Produces are complete, so that it sees their records:
//
//	Produce, Produce ... Request -> order.wait -> (last response) -> next -> handle
//
// At most one request waits, because it blocks the connection's later requests.

// order is the request ordering state of a connection. It belongs to the connection's loop.
type order struct {
	pending int // pipelined requests in progress
	queued  *netio.Request
}

// wait queues nr if pipelined requests are in progress, and reports whether it did. delayed means
// that nr already holds the connection.
func (o *order) wait(nr *netio.Request, delayed bool) bool {
	if o.pending == 0 {
		return false
	}
	nr.Keep()
	if !delayed {
		nr.Hold()
	}
	o.queued = nr
	return true
}

// take removes and returns the queued request, or nil if there is none.
func (o *order) take() *netio.Request {
	nr := o.queued
	o.queued = nil
	return nr
}

// next handles the queued request once all pipelined requests are complete.
func (f *connHandler) next(k *conn) {
	if k.order.queued != nil && k.order.pending == 0 {
		f.handle(k.order.take(), k, true)
	}
}
