package netio

import (
	"crypto/tls"
	"errors"
	"io"

	"golang.org/x/sys/unix"
)

// tlsSession is the TLS state of a connection after the handshake. crypto/tls runs on the loop, where
// it reads and writes only memory buffers and never blocks.
type tlsSession struct {
	conn     *tls.Conn
	wire     *wire
	state    *tls.ConnectionState
	charged  int64 // bytes charged to the budget by settleTLS
	broken   bool  // the peer sent an invalid record
	ended    bool  // close_notify has been sent
	retrying bool  // the timer of retryKernelSend is set
}

// TLS returns the connection's TLS state, or nil for plaintext. The caller must not modify it. Any
// goroutine may call it.
func (c *Conn) TLS() *tls.ConnectionState {
	if c.tls == nil {
		return nil
	}
	return c.tls.state
}

// decrypt passes received bytes to crypto/tls and processes the resulting plaintext.
func (c *Conn) decrypt(p []byte) {
	t, l := c.tls, c.loop
	t.wire.in = p
	t.wire.use.setTime(l.nowNs)
	buf := l.mem.get(recordBytes)
	for c.state == connOpen && !c.ending && !c.input.eof {
		// Decrypt a large frame directly into its buffer.
		space := c.directSpace()
		direct := space != nil
		if !direct {
			space = buf
		}
		n, err := t.conn.Read(space)
		if n > 0 {
			t.wire.use.gotData()
			if t.wire.use.refused {
				c.checkKeys() // a request after the update must not get a response with the old keys
			}
		}
		switch {
		case n == 0:
		case direct:
			c.filled(n)
		default:
			c.accept(space[:n])
		}
		if err != nil {
			c.onDecryptEnd(err)
			break
		}
	}
	l.mem.put(buf)
	t.wire.in = nil
	if len(t.wire.notices) > 0 {
		l.enqueue(c)
	}
	c.settle()
}

// settleTLS charges the memory that the session holds outside the arena, and checks its keys.
func (c *Conn) settleTLS() {
	t := c.tls
	held := int64(t.wire.partial + len(t.wire.notices))
	c.loop.charge(held - t.charged)
	t.charged = held
	c.checkKeys()
}

// onDecryptEnd handles the error that ended a series of reads from crypto/tls.
func (c *Conn) onDecryptEnd(err error) {
	switch {
	case errors.Is(err, errMoreInput):
	case errors.Is(err, io.EOF): // close_notify
		c.onReadEnd(nil)
	default:
		c.loop.stats.tlsErrors.Add(1)
		c.tls.broken = true
		c.Close(err)
	}
}

// sealOverhead is an upper bound on the bytes that a cipher suite adds to a record.
const sealOverhead = 128

// encrypts reports whether this process encrypts the responses.
func (c *Conn) encrypts() bool { return c.tls != nil && !c.tls.wire.kernel }

// kernelEncrypts reports whether the kernel encrypts the responses.
func (c *Conn) kernelEncrypts() bool { return c.tls != nil && c.tls.wire.kernel }

// seal replaces the plaintext in the output with TLS records. Pending control records from
// crypto/tls (wire.notices) are placed first.
func (c *Conn) seal() {
	o, l, w := &c.output, c.loop, c.tls.wire
	plain := o.buf
	w.block = l.takeBlock(len(w.notices) + len(plain) + (len(plain)/recordBytes+2)*sealOverhead)
	w.used = copy(w.block, w.notices)
	w.notices = nil
	_, err := c.tls.conn.Write(plain)
	o.release(l)
	o.blocks = append(o.blocks, w.block)
	o.buf, o.sealed = w.block[:w.used], true
	o.queued += w.used - len(plain)
	w.block = nil
	l.stats.bytesEncrypted.Add(int64(len(plain)))
	if err != nil {
		c.Close(err)
	}
}

// stageNotices stages the pending control records from crypto/tls and reports whether there were
// any. It is called when there is no other output.
func (c *Conn) stageNotices() bool {
	if c.tls == nil || len(c.tls.wire.notices) == 0 {
		return false
	}
	o, w := &c.output, c.tls.wire
	b := c.loop.takeBlock(len(w.notices))
	o.blocks = append(o.blocks, b)
	o.buf, o.sealed = b[:copy(b, w.notices)], true
	o.queued += len(o.buf)
	w.notices = nil
	return true
}

// closeNotify ends the output with close_notify, once. If the kernel encrypts and the socket is full,
// it returns false, and the connection is served again when there is space.
func (c *Conn) closeNotify() bool {
	switch t := c.tls; {
	case t.ended:
	case c.encrypts():
		_ = t.conn.CloseWrite() // it only adds to the notices
		c.loop.enqueue(c)
	case sendAlert(c.fd, alertWarning, alertCloseNotify) == unix.EAGAIN:
		c.awaitWritable()
		c.progress()
		return false
	}
	c.tls.ended = true
	return true
}

// endTLS sends the peer close_notify or an error alert, if that is possible without blocking.
func (c *Conn) endTLS() {
	t, l := c.tls, c.loop
	if t == nil {
		return
	}
	l.charge(-t.charged)
	t.charged = 0
	if c.output.busy() || t.ended {
		return // already sent, or a record may be partly sent
	}
	if t.wire.kernel {
		level, description := byte(alertWarning), byte(alertCloseNotify)
		if t.broken {
			level, description = alertFatal, alertDecodeFailed
		}
		_ = sendAlert(c.fd, level, description) // the connection ends in any case
		return
	}
	// An error here comes from an earlier alert, which is already in notices.
	_ = t.conn.CloseWrite()
	if len(t.wire.notices) > 0 {
		_, _ = sendNow(c.fd, t.wire.notices, 0) // the connection ends in any case
	}
}
