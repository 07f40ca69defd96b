package netio

import "time"

// driver is the interface that the io_uring and epoll back-ends implement. A driver belongs to one
// loop, and every method runs on that loop's thread. Its wait method dispatches kernel events to
// the on... methods of Loop and Conn.
type driver interface {
	// wait submits the prepared operations, blocks until there is an event or timeout has passed
	// (0: do not block, negative: no limit), and dispatches all available events. With raw, the thread keeps its P.
	wait(timeout time.Duration, raw bool) error

	// listen starts reporting accepted sockets to Loop.onAccept; it is also called to resume after
	// a pause or an error. unlisten stops accepting and closes the listening socket as soon as the
	// kernel no longer uses it.
	listen(ln *listener)
	unlisten(ln *listener)

	// attach registers a new connection, with reading enabled.
	attach(c *Conn) error

	// setRead turns reading on or off. Bytes already on their way may still
	// arrive after it is turned off.
	setRead(c *Conn, on bool)

	// send sends p. A synchronous driver returns the number of bytes that the socket accepted (on
	// errAgain, call awaitWritable). An asynchronous driver returns async = true and reports the
	// same result to Conn.onSent in its next wait; p must not change until then. Only one send per
	// connection may be in flight.
	send(c *Conn, p []byte) (n int, async bool, err error)

	// awaitWritable calls Conn.onWritable when the socket is writable again, and possibly at other
	// times. Call it after a send or sendfile found the socket full.
	awaitWritable(c *Conn)

	// detach cancels the connection's operations in flight. It calls Loop.onDetached when the
	// kernel no longer refers to the connection.
	detach(c *Conn)

	// watch calls the function of the watch in a slot after each wait that finds fd readable. When that returns false, the driver calls
	// Loop.endWatch.
	watch(fd int, slot uint32) error

	// submit starts an operation on a file.
	submit(op fileOp)

	// idle reports whether no operation in flight needs the loop.
	idle() bool

	// close releases the driver. All connections and listeners must already be closed.
	close() error
}

// connIO is the drivers' per-connection state. Each driver uses its own fields.
type connIO struct {
	// epoll
	readable bool // the socket may have bytes: no EAGAIN since the last edge
	queued   bool // in the driver's list of connections to read
	ending   bool // the peer has closed its side, or the connection is broken

	// io_uring
	group             *bufferGroup // buffers of the armed receive
	ops               int          // operations in flight
	receiving         bool         // a receive is armed
	canceling         bool         // the armed receive is being cancelled
	polling           bool         // a poll for a full socket is armed
	inLine            bool         // waits in the line of a buffer group
	wantsLargeBuffers bool         // a recent receive filled a small buffer
	smallReceives     int          // receives since then that would have fit in a small buffer

	reading   bool // reading is on
	detaching bool
}

// handle identifies a connection in kernel events. It holds the connection's slot in the loop's
// table and the slot's generation, so that a late event for an earlier connection matches nothing.
type handle struct {
	slot uint32
	gen  uint32 // limited to the bits of genMask
}

// genMask keeps a generation within the 24 bits it has in user_data.
const genMask = 1<<24 - 1
