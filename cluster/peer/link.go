package peer

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/security/sasl"
)

// link sends the requests of one class to one node. It begins with the first request and ends when
// no request is left after its connection closed.
type link struct {
	linkKey
	p    *pool
	wake chan struct{} // has a value after something was queued

	// Of the goroutine that connects and writes: how it logged in, nil without, and when it has to again.
	client  sasl.Client
	renewal time.Time
	// inquireAgain says that the other end is to be checked again once this node knows its cluster id.
	inquireAgain bool

	// Guarded by pool.mu.
	queue    []*call  // not written
	inFlight []*call  // being written, or written, in the order of their answers
	conn     net.Conn // nil when there is none, or it is closed
}

// run connects and writes until nothing is to be sent.
func (l *link) run() {
	timeout, backoff := l.p.cfg.ConnectTimeout, l.p.cfg.Backoff
	for l.needed() {
		conn, versions, err := l.connect(timeout)
		if l.p.closing.Err() != nil {
			continue // needed fails the calls
		}
		if err = l.p.reached(l.to, err); err != nil {
			l.fail(fmt.Errorf("%w: node %d at %s: %w", ErrUnreachable, l.to.ID, l.to.Addr(), err))
		} else if l.serve(conn, versions) {
			timeout, backoff = l.p.cfg.ConnectTimeout, l.p.cfg.Backoff
			continue
		}
		l.pause(backoff)
		timeout = min(2*timeout, l.p.cfg.ConnectTimeoutMax)
		backoff = min(2*backoff, l.p.cfg.BackoffMax)
	}
}

// needed reports whether something is to be sent. If not, the link has ended and another takes its
// place.
func (l *link) needed() bool {
	l.p.mu.Lock()
	if !l.p.closed && len(l.queue) > 0 {
		l.p.mu.Unlock()
		return true
	}
	delete(l.p.links, l.linkKey)
	l.p.mu.Unlock()
	l.fail(ErrClosed)
	return false
}

// pause waits before the next attempt to connect.
func (l *link) pause(d time.Duration) {
	select {
	case <-time.After(d):
	case <-l.p.closing.Done():
	}
}

// serve writes requests to a new connection until it closes, and reports whether the node answered
// any.
func (l *link) serve(conn net.Conn, versions versions) (answered bool) {
	l.setConn(conn)
	defer context.AfterFunc(l.p.closing, func() { _ = conn.Close() })()
	lost := make(chan struct{})
	var err error
	l.p.running.Go(func() {
		defer close(lost)
		answered, err = l.read(conn)
		l.lost()
		_ = conn.Close()
	})
	l.write(conn, versions, lost)
	_ = conn.Close()
	<-lost
	if l.p.closing.Err() != nil {
		return answered // needed fails the calls
	}
	l.failInFlight(fmt.Errorf("%w: node %d at %s: %w", ErrDisconnected, l.to.ID, l.to.Addr(), err))
	return answered
}

// keptBufferBytes bounds the write buffer that a connection keeps for later.
const keptBufferBytes = 64 << 10

// write sends what is queued until the connection is lost.
func (l *link) write(conn net.Conn, versions versions, lost <-chan struct{}) {
	var buf []byte
	correlation := int32(1)
	ask := l.askBetween(conn, &correlation, lost)
	for {
		if !l.renewal.IsZero() && !time.Now().Before(l.renewal) {
			if err := l.login(l.p.closing, versions, ask); err != nil {
				l.p.cfg.Logger.Warn("cannot renew the login at a node", "node", l.to.ID, "address", l.to.Addr(), "err", err)
				return
			}
		}
		if l.inquireAgain && l.p.cfg.ClusterID() != "" {
			if err := l.inquire(versions, ask); err != nil {
				l.setConn(nil) // the next attempt to connect reports a wrong node
				return
			}
		}
		for _, c := range l.take(&correlation) {
			if err := versions.choose(c.req); err != nil {
				l.finish(c, nil, fmt.Errorf("%w: node %d at %s", err, l.to.ID, l.to.Addr()))
				continue
			}
			// The formatter wants the start of a buffer: it gets the unused part of this one.
			buf = append(buf, l.p.formatter.AppendRequest(buf[len(buf):], c.req, c.correlation)...)
			if len(buf) >= keptBufferBytes {
				if _, err := conn.Write(buf); err != nil {
					return
				}
				buf = buf[:0]
			}
		}
		if len(buf) > 0 {
			if _, err := conn.Write(buf); err != nil {
				return
			}
		}
		if buf = buf[:0]; cap(buf) > 4*keptBufferBytes {
			buf = nil
		}
		select {
		case <-l.wake:
		case <-lost:
			return
		}
	}
}

// take moves what is queued to the calls in flight, each with a number that its answer repeats.
func (l *link) take(correlation *int32) []*call {
	l.p.mu.Lock()
	defer l.p.mu.Unlock()
	if l.conn == nil {
		return nil // the next connection takes it
	}
	taken := l.queue
	l.queue = nil
	for _, c := range taken {
		c.correlation = *correlation
		*correlation++
	}
	l.inFlight = append(l.inFlight, taken...)
	return taken
}

// lost notes that the connection is closed, and tells unless this side did it.
func (l *link) lost() {
	l.p.mu.Lock()
	theirs := l.conn != nil && !l.p.closed
	l.conn = nil
	l.p.mu.Unlock()
	if theirs && l.p.cfg.Disconnected != nil {
		l.p.cfg.Disconnected(l.to, l.class)
	}
}

func (l *link) setConn(conn net.Conn) {
	l.p.mu.Lock()
	defer l.p.mu.Unlock()
	l.conn = conn
}

// finish ends a call that was not over.
func (l *link) finish(c *call, resp kmsg.Response, err error) {
	l.p.mu.Lock()
	waiting := l.remove(c)
	l.p.mu.Unlock()
	if waiting {
		c.end(resp, err)
	}
}

// remove takes a call from where it waits, and reports whether it did.
func (l *link) remove(c *call) bool {
	for _, list := range []*[]*call{&l.inFlight, &l.queue} {
		if i := slices.Index(*list, c); i >= 0 {
			*list = slices.Delete(*list, i, i+1)
			return true
		}
	}
	return false
}

// fail ends all calls.
func (l *link) fail(err error) {
	l.failInFlight(err)
	l.p.mu.Lock()
	failed := l.queue
	l.queue = nil
	l.p.mu.Unlock()
	for _, c := range failed {
		c.end(nil, err)
	}
}

// failInFlight ends the calls that went out, or were about to, with a connection.
func (l *link) failInFlight(err error) {
	l.p.mu.Lock()
	failed := l.inFlight
	l.inFlight = nil
	l.p.mu.Unlock()
	for _, c := range failed {
		c.end(nil, err)
	}
}

// expire ends a call whose time is over. If it went out, the connection closes: answers come in
// order, and a node that is silent for so long may have lost the connection without a word.
func (l *link) expire(c *call) {
	l.p.mu.Lock()
	if l.p.closed {
		l.p.mu.Unlock()
		return // run ends the call
	}
	wasInFlight := slices.Contains(l.inFlight, c)
	if !l.remove(c) {
		l.p.mu.Unlock()
		return
	}
	if wasInFlight && l.conn != nil {
		_ = l.conn.Close()
		l.conn = nil
	}
	l.p.running.Add(1) // run has not ended: it would have ended the call
	l.p.mu.Unlock()
	defer l.p.running.Done()
	c.done(nil, fmt.Errorf("%w: node %d at %s", ErrTimeout, l.to.ID, l.to.Addr()))
}
