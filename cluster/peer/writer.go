package peer

import (
	"fmt"
	"net"
	"sync"
	"time"

	"kserver/protocol"
)

// writer is the sending side of one connection. The lane's goroutine uses it, or a sender who saves that hand-off.
type writer struct {
	l        *lane
	conn     net.Conn
	versions versions

	mu          sync.Mutex // held while writing; it also guards the lane's login
	correlation int32
	buf         []byte
}

// keptBufferBytes is the size at which the write buffer is flushed. A buffer that has grown past four
// times this size is not kept.
const keptBufferBytes = 64 << 10

// run sends what is queued until the connection is lost. It leaves mu locked, which keeps senders away.
func (w *writer) run(lost <-chan struct{}) {
	ask := w.l.sharedRoundTripper(w.conn, &w.correlation, lost)
	for w.mu.Lock(); w.renew(ask) && w.flush() == nil; w.mu.Lock() {
		w.mu.Unlock()
		select {
		case <-w.l.wake:
		case <-lost:
			w.mu.Lock()
			return
		}
	}
}

// tryFlush sends what is queued on the caller's goroutine, unless the writer is busy, or must first wait for the node.
func (w *writer) tryFlush() bool {
	if !w.mu.TryLock() {
		return false
	}
	defer w.mu.Unlock()
	if w.loginIsDue() || w.checkIsDue() {
		return false
	}
	if w.flush() != nil {
		_ = w.conn.Close() // the reader then fails the calls
	}
	return true
}

func (w *writer) loginIsDue() bool { return !w.l.renewal.IsZero() && !time.Now().Before(w.l.renewal) }

func (w *writer) checkIsDue() bool { return w.l.verifyAgain && w.l.p.cfg.ClusterID() != "" }

// renew repeats the parts of the handshake that are due, and reports whether the connection is still good.
func (w *writer) renew(ask roundTripper) bool {
	l := w.l
	if w.loginIsDue() {
		if err := l.login(l.p.closing, w.versions, ask); err != nil {
			l.p.cfg.Logger.Warn("cannot reauthenticate to a node", "node", l.to.ID, "address", l.to.Addr(), "err", err)
			return false
		}
	}
	if w.checkIsDue() {
		if err := l.verifyNode(w.versions, ask); err != nil {
			l.setConn(nil) // the next attempt to connect reports a wrong node
			return false
		}
	}
	return true
}

// flush writes the queued requests together.
func (w *writer) flush() (err error) {
	l, buf := w.l, w.buf
	for _, c := range l.take(&w.correlation, w.versions) {
		if c.unsupported != nil {
			l.refuse(c, fmt.Errorf("%w: node %d at %s", c.unsupported, l.to.ID, l.to.Addr()))
			continue
		}
		longer := l.p.formatter.AppendRequest(buf, c.req, c.correlation)
		if longer == nil {
			l.refuse(c, protocol.ErrLongString)
			continue
		}
		if buf = longer; len(buf) >= keptBufferBytes {
			if _, err := w.conn.Write(buf); err != nil {
				return err
			}
			buf = buf[:0]
		}
	}
	if len(buf) > 0 {
		_, err = w.conn.Write(buf)
	}
	if w.buf = buf[:0]; cap(buf) > 4*keptBufferBytes {
		w.buf = nil
	}
	return err
}
