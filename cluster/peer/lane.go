package peer

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/clock"
	"kserver/security/sasl"
)

// lane sends the requests of one class to one node. It starts with the first request, and ends when
// its connection has closed and its queue is empty.
type lane struct {
	laneKey
	p      *pool
	wake   chan struct{}          // signaled after a call is queued
	writer atomic.Pointer[writer] // of the latest connection

	// Owned by the writer: the SASL client (nil without SASL), and when to reauthenticate.
	client  sasl.Client
	renewal time.Time
	// verifyAgain means that the remote end must be verified again once this node knows its own cluster id.
	verifyAgain bool

	// Guarded by pool.mu.
	queue     []*call  // not yet written
	inFlight  []*call  // written or being written, in the order of their responses
	conn      net.Conn // the socket; nil when there is none, or it is closed
	closedFor error    // why disconnect has closed it
}

// run connects and writes until no request is left.
func (l *lane) run() {
	timeout := clock.Backoff{Min: l.p.cfg.ConnectTimeout, Max: l.p.cfg.ConnectTimeoutMax}
	backoff := clock.Backoff{Min: l.p.cfg.Backoff, Max: l.p.cfg.BackoffMax}
	for l.needed() {
		conn, socket, versions, err := l.connect(timeout.Next())
		if l.p.closing.Err() != nil {
			if err == nil {
				_ = conn.Close()
			}
			continue // lane.needed fails the pending calls
		}
		if err = l.p.recordAttempt(l.to, err); err != nil {
			l.fail(fmt.Errorf("%w: node %d at %s: %w", ErrUnreachable, l.to.ID, l.to.Addr(), err))
		} else if l.serve(conn, socket, versions) {
			timeout.Reset()
			backoff.Reset()
			continue
		}
		clock.Sleep(clock.System, backoff.Next(), l.p.closing.Done())
	}
}

// needed reports whether any request is queued. If not, it removes the lane from the pool, and the
// next request creates a new lane.
func (l *lane) needed() bool {
	l.p.mu.Lock()
	if !l.p.closed && len(l.queue) > 0 {
		l.p.mu.Unlock()
		return true
	}
	delete(l.p.lanes, l.laneKey)
	l.p.mu.Unlock()
	l.fail(ErrClosed)
	return false
}

// serve writes requests to a new connection until it closes, and reports whether the node sent any response.
func (l *lane) serve(conn, socket net.Conn, versions versions) (answered bool) {
	l.setConn(socket)
	if tcp, ok := socket.(tcpSocket); ok {
		l.watch(tcp)
	}
	defer l.p.closeAfter(l.p.closing, conn)()
	lost := make(chan struct{})
	var err error
	l.p.running.Go(func() {
		defer close(lost)
		answered, err = l.read(conn, socket)
		err = cmp.Or(l.lost(), err)
		_ = conn.Close()
	})
	w := &writer{l: l, conn: conn, versions: versions, correlation: 1}
	l.writer.Store(w)
	w.run(lost)
	_ = conn.Close()
	<-lost
	if l.p.closing.Err() != nil {
		return answered // lane.needed fails the pending calls
	}
	l.failInFlight(fmt.Errorf("%w: node %d at %s: %w", ErrDisconnected, l.to.ID, l.to.Addr(), err))
	return answered
}

// take moves the queued calls to inFlight, and returns them. It first assigns their correlation ids and versions, which the reader uses.
func (l *lane) take(correlation *int32, known versions) []*call {
	l.p.mu.Lock()
	defer l.p.mu.Unlock()
	if l.conn == nil {
		return nil // leave them for the next connection
	}
	taken := l.queue
	l.queue = nil
	for _, c := range taken {
		c.correlation, c.unsupported = *correlation, known.choose(c.req)
		*correlation++
	}
	l.inFlight = append(l.inFlight, taken...)
	return taken
}

// lost records that the connection has closed, and calls Config.Disconnected unless this side closed it.
// It returns the reason that disconnect was given, if any.
func (l *lane) lost() (reason error) {
	l.p.mu.Lock()
	theirs := l.conn != nil && !l.p.closed
	reason, l.conn, l.closedFor = l.closedFor, nil, nil
	l.p.mu.Unlock()
	if theirs && l.p.cfg.Disconnected != nil {
		l.p.cfg.Disconnected(l.to, l.class)
	}
	return reason
}

// disconnect closes the connection, if there is one. Its calls fail with ErrDisconnected. pool.mu is held.
func (l *lane) disconnect(reason error) {
	if l.conn != nil {
		_ = l.conn.Close()
		l.conn, l.closedFor = nil, reason
	}
}

func (l *lane) setConn(conn net.Conn) {
	l.p.mu.Lock()
	defer l.p.mu.Unlock()
	l.conn = conn
}

// finish completes a call, unless it has already ended.
func (l *lane) finish(c *call, resp kmsg.Response, err error) {
	l.p.mu.Lock()
	waiting := l.remove(c)
	l.p.mu.Unlock()
	if waiting {
		c.end(resp, err)
	}
}

// refuse fails a call that cannot be written. The writer may be its sender, so done gets its own goroutine.
func (l *lane) refuse(c *call, err error) {
	l.p.mu.Lock()
	defer l.p.mu.Unlock()
	if l.remove(c) {
		l.p.running.Go(func() { c.end(nil, err) }) // safe during Close: lane.run waits for the writer
	}
}

// remove removes a call from the queue or from inFlight, and reports whether it was there.
func (l *lane) remove(c *call) bool {
	for _, list := range []*[]*call{&l.inFlight, &l.queue} {
		if i := slices.Index(*list, c); i >= 0 {
			*list = slices.Delete(*list, i, i+1)
			return true
		}
	}
	return false
}

// fail fails all calls with err.
func (l *lane) fail(err error) {
	l.failInFlight(err)
	l.p.mu.Lock()
	failed := l.queue
	l.queue = nil
	l.p.mu.Unlock()
	for _, c := range failed {
		c.end(nil, err)
	}
}

// failInFlight fails the calls that were written, or were about to be written, to the connection.
func (l *lane) failInFlight(err error) {
	l.p.mu.Lock()
	failed := l.inFlight
	l.inFlight = nil
	l.p.mu.Unlock()
	for _, c := range failed {
		c.end(nil, err)
	}
}

// expire fails a call that has timed out. If the call was in flight, expire also closes the
// connection: responses arrive in order, and such a long silence may mean that the connection is dead.
func (l *lane) expire(c *call) {
	l.p.mu.Lock()
	if l.p.closed {
		l.p.mu.Unlock()
		return // lane.run completes the call
	}
	wasInFlight := slices.Contains(l.inFlight, c)
	if !l.remove(c) {
		l.p.mu.Unlock()
		return
	}
	if wasInFlight {
		l.disconnect(errors.New("another request timed out"))
	}
	l.p.running.Add(1) // safe: lane.run is still running, or it would have completed the call
	l.p.mu.Unlock()
	defer l.p.running.Done()
	c.done(nil, fmt.Errorf("%w: node %d at %s", ErrTimeout, l.to.ID, l.to.Addr()))
}
