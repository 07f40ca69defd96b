package netio

import (
	"errors"
	"fmt"
	"io"
	"time"

	"golang.org/x/sys/unix"

	"kserver/sendfile"
)

const (
	// turnBytes limits the output of one connection per turn, so that a fast reader does not delay
	// the others. Sending this much of a file occupies the loop for about 0.1 ms. 1 MiB would take
	// 0.5 ms at the same CPU cost per byte, and other clients would see that delay twice: for their
	// request and for its response.
	turnBytes = 256 << 10
	// joinBytes is the largest in-memory part that is copied so that it can share one send with
	// adjacent parts.
	joinBytes = 16 << 10
	// readyTime is how long a socket may stay full before the rest of its window is checked again, because the
	// kernel may have evicted it.
	readyTime = 20 * time.Millisecond
)

// outputWait says what the output of a connection waits for.
type outputWait uint8

const (
	waitNothing  outputWait = iota
	waitSent                // the driver's send to complete
	waitWritable            // the socket to become writable
	waitWarm                // a cold range to be loaded into the page cache
)

// output is the sending side of a connection. Responses move here from the slot queue in request
// order, one step at a time:
//
//	slots --stage--> buf   bytes in memory: one part in place, or several small
//	                       parts and small file ranges gathered in a block
//	             --> file  one large file range, sent in windows
//
// A request leaves its slot when its last part has been staged. The output waits for at most one
// event at a time (see wait), and pump sends nothing until that event occurs.
type output struct {
	queued int // unsent bytes of completed responses, staged or not
	wait   outputWait
	full   bool // the socket has been full, and not all ready output has been sent since

	buf    []byte   // memory to send
	sealed bool     // buf already holds TLS records
	more   bool     // a file range of the same response follows directly
	blocks [][]byte // memory to release once buf and file have been sent

	gather []byte // block into which the next parts are copied (left counts them), or nil
	filled int
	left   int
	warm   bool // the next part's range has just been loaded into the page cache

	file     part // file range to send; its n is the number of bytes left
	ready    int  // bytes at the start of file that are known to be cached
	asked    int  // length of the window passed to Source.Ready
	copyOnly bool // the range is copied through memory: sendfile is disabled, unusable or has failed
	bounded  bool // the socket's unsent data is limited to sendAheadBytes

	wake func() // callback for Source.Ready; allocated once per connection
}

func (o *output) busy() bool {
	return len(o.buf) > 0 || o.file.n > 0 || o.gather != nil || o.wait != waitNothing
}

// backedUp reports whether the output is behind a full socket, or has not been passed to the driver.
func (o *output) backedUp() bool {
	return o.full || o.wait == waitNothing && (len(o.buf) > 0 || o.file.n > 0)
}

// unreadBytes limits a connection's queued output while an eighth of the budget is in use. Above
// the limit, none of its requests are delivered.
const unreadBytes = 4 << 10

// unread reports whether the peer must read its responses before more of its requests are
// delivered: the socket is full, or too much output is queued. Unless memory is low, the limit is
// high, because output queued in a turn is normally sent in the same turn.
func (c *Conn) unread() bool {
	o, s := &c.output, c.loop.srv
	return o.backedUp() || o.queued > s.cfg.MaxQueuedOutputBytes || o.queued > unreadBytes && s.budget.underPressure()
}

// pump sends output until none is ready, it has to wait, or turnBytes have been sent.
func (c *Conn) pump() {
	o := &c.output
	for share := turnBytes; c.state == connOpen && o.wait == waitNothing; {
		if share <= 0 {
			c.loop.postpone(c)
			break
		}
		switch {
		case len(o.buf) > 0:
			share -= c.sendMemory()
		case o.file.n > 0:
			share -= c.sendFile(share)
		case o.gather != nil:
			c.fill()
		default:
			o.release(c.loop)
			if !c.stage() && !c.stageNotices() {
				o.full = false
				c.loop.stalled.remove(c)
				return
			}
		}
	}
	if o.wait == waitWarm || c.state != connOpen {
		c.loop.stalled.remove(c)
	} else if o.wait != waitNothing && !c.links[listStalled].in {
		c.progress()
	}
}

// The kernel buffers twice Config.SendBufferBytes of a connection's responses, or by default up to
// 4 MiB (net.ipv4.tcp_wmem). That helps fast readers, but the memory is outside our budget:
// thousands of clients that read nothing could use up the kernel's socket memory and still be
// served. So while more than maxBackedUp connections of a loop have unsent output, each sending
// socket accepts only sendAheadBytes beyond the peer's receive window.
const (
	maxBackedUp    = 64
	sendAheadBytes = 128 << 10
)

// boundSocket limits the socket's unsent data while many sockets of the loop are full, and removes
// the limit when few are.
func (c *Conn) boundSocket() {
	o, n := &c.output, c.loop.stalled.len
	switch {
	case !o.bounded && n > maxBackedUp:
		c.setSendAhead(sendAheadBytes)
		o.bounded = true
	case o.bounded && n < maxBackedUp/2:
		c.setSendAhead(0) // the system default
		o.bounded = false
	}
}

// setSendAhead sets how many unsent bytes the socket may buffer (TCP_NOTSENT_LOWAT).
func (c *Conn) setSendAhead(n int) {
	if err := unix.SetsockoptInt(c.fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, n); err != nil {
		c.Close(fmt.Errorf("netio: TCP_NOTSENT_LOWAT: %w", err))
	}
}

// stage moves the next parts from the slot queue to the output. It returns false if the queue is
// empty or its first request has no response yet.
func (c *Conn) stage() bool {
	o, l := &c.output, c.loop
	r := c.slots.front()
	for r != nil && r.state == requestAnswered && r.quiet {
		l.recycle(c.slots.pop())
		r = c.slots.front()
	}
	if r == nil || r.state != requestAnswered {
		return false
	}
	c.boundSocket()
	total, pieces := c.plan()
	w := &r.resp
	switch p := &w.parts[w.next]; {
	case pieces == 0:
		o.file, o.ready, o.copyOnly = *p, 0, l.srv.cfg.NoSendfile || c.encrypts()
		c.staged(r)
	case pieces == 1 && p.src == nil:
		o.buf = p.p
		c.staged(r)
	default:
		o.gather, o.filled, o.left = l.takeBlock(total), 0, pieces
	}
	return true
}

// plan returns the total size and number of the parts at the head of the slot queue that can share
// one send from memory. pieces is 0 if the first part is a range for sendfile. A single in-memory
// part is sent in place, without a copy.
func (c *Conn) plan() (total, pieces int) {
	for i := range c.slots.len {
		r := c.slots.at(i)
		if r.state != requestAnswered {
			return total, pieces
		}
		w := &r.resp
		for j := w.next; j < len(w.parts); j++ {
			p := &w.parts[j]
			n := p.size()
			if p.src != nil && !c.small(w, p) || pieces > 0 && total+n > maxBlock {
				return total, pieces
			}
			if p.src == nil && n > joinBytes {
				if pieces == 0 {
					return n, 1
				}
				return total, pieces
			}
			total += n
			pieces++
		}
	}
	return total, pieces
}

// small reports whether a file range is cheaper to copy through memory than to send with sendfile.
func (c *Conn) small(w *Response, p *part) bool {
	limit := c.loop.srv.cfg.CopyThreshold
	if w.ranges > 1 {
		limit = c.loop.srv.cfg.MultiCopyThreshold
	}
	return p.n < min(limit, maxBlock)
}

// staged advances past the next part of r, the first request in the queue. After the last part it
// recycles the request; the response's memory is kept until the output has been sent.
func (c *Conn) staged(r *Request) {
	o, w := &c.output, &r.resp
	w.parts[w.next] = part{}
	w.next++
	if w.next < len(w.parts) {
		o.more = w.parts[w.next].src != nil
		return
	}
	o.more = false
	o.blocks = append(o.blocks, w.blocks...)
	clear(w.blocks)
	w.blocks = w.blocks[:0]
	c.loop.recycle(c.slots.pop())
}

// fill copies the planned parts into the gather block. It stops early if a file range must first be
// loaded into the page cache.
func (c *Conn) fill() {
	o, l := &c.output, c.loop
	for o.left > 0 {
		r := c.slots.front()
		if r.quiet {
			l.recycle(c.slots.pop())
			continue
		}
		p := r.resp.parts[r.resp.next]
		if p.src == nil {
			o.filled += copy(o.gather[o.filled:], p.p)
		} else {
			if !o.warm && !p.src.Ready(p.off, p.n, c.wakeFunc()) {
				c.awaitWarm(0)
				return
			}
			o.warm = false
			began := time.Now()
			n, err := readFull(p.src, o.gather[o.filled:o.filled+p.n], p.off)
			l.stalledSend(time.Since(began))
			if err != nil {
				c.Close(err)
				return
			}
			o.filled += n
			p.src.Release()
			l.stats.bytesCopied.Add(int64(n))
		}
		c.staged(r)
		o.left--
	}
	o.buf = o.gather[:o.filled]
	o.blocks = append(o.blocks, o.gather)
	o.gather = nil
}

// readFull fills p from src at offset off. A short read is an error.
func readFull(src sendfile.Source, p []byte, off int64) (int, error) {
	n, err := src.ReadAt(p, off)
	if n == len(p) {
		return n, nil
	}
	if err == nil || errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return n, fmt.Errorf("netio: reading %d bytes of a response at %d: %w", len(p), off, err)
}

// sendMemory sends from buf and returns the bytes counted against the turn.
func (c *Conn) sendMemory() int {
	o, l := &c.output, c.loop
	if c.encrypts() && !o.sealed {
		if c.seal(); c.state != connOpen {
			return 0
		}
	}
	p := o.buf
	var n int
	var err error
	if o.more {
		l.stats.socketCalls.Add(1)
		n, err = sendNow(c.fd, p, unix.MSG_MORE)
	} else {
		var async bool
		if n, async, err = l.drv.send(c, p); async {
			o.wait = waitSent
			return 0
		}
	}
	c.sent(n, err)
	return n
}

// sent handles the result of a send from buf.
func (c *Conn) sent(n int, err error) {
	c.output.buf = c.output.buf[n:]
	c.loop.stats.bytesMemory.Add(int64(n))
	c.countSent(n)
	switch {
	case errors.Is(err, errAgain):
		c.awaitWritable()
	case err != nil:
		c.Close(err)
	}
}

// countSent records that the socket has accepted n bytes, from memory or from a file.
func (c *Conn) countSent(n int) {
	if n == 0 {
		return
	}
	c.output.queued -= n
	if c.kernelEncrypts() {
		c.loop.stats.bytesKernelTLS.Add(int64(n))
		c.tls.wire.use.sent += int64(n + sealOverhead)
	}
	if c.links[listStalled].in {
		c.progress()
	}
}

// onSent is called by the driver with the result of an asynchronous send.
func (c *Conn) onSent(n int, err error) {
	c.output.wait = waitNothing
	if c.state == connOpen {
		c.sent(n, err)
		c.loop.enqueue(c)
	}
}

// sendFile sends at most share bytes of the file range's next window, and returns the number of
// bytes sent.
func (c *Conn) sendFile(share int) int {
	o, l := &c.output, c.loop
	if o.ready == 0 {
		n := min(o.file.n, sendfile.MaxWindow)
		if !o.file.src.Ready(o.file.off, n, c.wakeFunc()) {
			c.awaitWarm(n)
			return 0
		}
		o.ready = n
	}
	if o.copyOnly {
		c.readWindow()
		return 0
	}
	l.stats.socketCalls.Add(1)
	began := time.Now()
	n, err := o.file.src.SendTo(c.fd, o.file.off, min(o.ready, share))
	l.stalledSend(time.Since(began))
	l.stats.bytesSendfile.Add(int64(n))
	c.countSent(n)
	c.advanceFile(n)
	switch {
	case err == nil:
	case errors.Is(err, sendfile.ErrAgain):
		c.awaitWritable()
	case errors.Is(err, sendfile.ErrUnsupported):
		o.copyOnly = true
	default:
		c.Close(fmt.Errorf("netio: sending a file range at %d: %w", o.file.off, err))
	}
	return n
}

// readWindow reads the next piece of a large range into memory, for when sendfile is not used.
func (c *Conn) readWindow() {
	o, l := &c.output, c.loop
	o.release(l) // the previous piece has been sent
	n := min(o.ready, maxBlock)
	b := l.takeBlock(n)
	o.blocks = append(o.blocks, b)
	began := time.Now()
	if _, err := readFull(o.file.src, b[:n], o.file.off); err != nil {
		c.Close(err)
		return
	}
	l.stalledSend(time.Since(began))
	l.stats.bytesUnsendable.Add(int64(n))
	o.buf, o.more = b[:n], false
	c.advanceFile(n)
}

// advanceFile consumes n bytes of the file range, and releases its source when none are left.
func (c *Conn) advanceFile(n int) {
	o := &c.output
	o.file.off += int64(n)
	o.file.n -= n
	o.ready -= n
	if o.file.n == 0 {
		o.file.src.Release()
		o.file = part{}
	}
}

func (c *Conn) awaitWritable() {
	c.output.wait, c.output.full = waitWritable, true
	c.loop.stats.socketFull.Add(1)
	if c.kernelEncrypts() {
		c.pushRecords()
		c.retryKernelSend()
	}
	c.loop.drv.awaitWritable(c)
}

// onWritable is called by the driver when the socket is writable again.
func (c *Conn) onWritable() {
	if c.state == connOpen && c.output.wait == waitWritable {
		c.output.wait = waitNothing
		if c.loop.nowNs-c.links[listStalled].at >= int64(readyTime) {
			c.output.ready = 0
		}
		c.loop.enqueue(c)
	}
}

// awaitWarm pauses the output until the source calls wake. n is the length of the requested file
// window, or 0 for a part that is being gathered.
func (c *Conn) awaitWarm(n int) {
	c.output.wait, c.output.asked = waitWarm, n
	c.loop.stats.coldWaits.Add(1)
}

func (c *Conn) wakeFunc() func() {
	if c.output.wake == nil {
		onWarm := c.onWarm
		c.output.wake = func() { c.loop.Post(onWarm) }
	}
	return c.output.wake
}

// onWarm resumes the output after a warm-up. It does not call Ready again: a range that is evicted
// as fast as it is loaded must not block the connection forever.
func (c *Conn) onWarm() {
	o := &c.output
	if c.state != connOpen || o.wait != waitWarm {
		return
	}
	o.wait = waitNothing
	o.ready, o.warm = o.asked, o.asked == 0
	c.loop.enqueue(c)
}

// abandon drops the unsent output. Memory that the kernel may still be reading is kept until release.
func (o *output) abandon(c *Conn) {
	if o.file.n > 0 {
		o.file.src.Release()
		o.file = part{}
	}
	if o.gather != nil {
		c.loop.releaseBlock(o.gather)
		o.gather = nil
	}
	o.left, o.queued = 0, 0
}

// release frees the memory of output that has been sent or abandoned.
func (o *output) release(l *Loop) {
	for i, b := range o.blocks {
		l.releaseBlock(b)
		o.blocks[i] = nil
	}
	o.blocks, o.buf, o.sealed = o.blocks[:0], nil, false
}
