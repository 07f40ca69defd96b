package netio

import (
	"errors"

	"kserver/netio/uring"
)

// Groups of receive buffers. Most connections send little at a time and share many small buffers. A
// connection that fills them switches to large buffers: 64 KiB of records then need one receive
// instead of sixteen, and complete requests are handled in place.
const (
	smallGroup uint16 = 1 + iota
	largeGroup
)

const (
	// A large buffer is largeFactor times the size of a small buffer. The number of large buffers is the
	// number of small buffers divided by fewerLarge.
	largeFactor = 16
	fewerLarge  = 32
	// maxSmallReceives is the number of consecutive small receives after which a connection switches
	// back to small buffers.
	maxSmallReceives = 64
)

// bufferGroup is a group of receive buffers, and the line of connections that wait for them.
//
// A receive that finds no buffer fails with ENOBUFS, and its connection joins the line. While there
// is a line, every new receive joins it too. Each turn serves one connection per buffer, with a single
// receive, because a multishot receive could take all buffers.
type bufferGroup struct {
	*uring.Buffers
	id           uint16
	count, bytes int     // number and size of the buffers
	line         []*Conn // in FIFO order; they may have closed since they joined
}

func (g *bufferGroup) allocate(ring *uring.Ring) (err error) {
	g.Buffers, err = ring.NewBuffers(g.id, g.count, g.bytes)
	return err
}

func (g *bufferGroup) join(c *Conn) {
	c.io.inLine = true
	g.line = append(g.line, c)
}

// leave removes and returns the first connection in line.
func (g *bufferGroup) leave() *Conn {
	c := g.line[0]
	g.line[0], g.line = nil, g.line[1:]
	c.io.inLine = false
	return c
}

// receiveBuffers holds the io_uring receive buffers of one loop.
type receiveBuffers struct {
	small, large bufferGroup // large.Buffers is nil until a connection needs it
	refused      bool        // allocating the large buffers failed
}

func (b *receiveBuffers) open(ring *uring.Ring, cfg *Config) error {
	b.small = bufferGroup{id: smallGroup, count: cfg.RingBuffers, bytes: cfg.RingBufferBytes}
	b.large = bufferGroup{id: largeGroup, count: max(cfg.RingBuffers/fewerLarge, minRingBuffers), bytes: cfg.RingBufferBytes * largeFactor}
	return b.small.allocate(ring)
}

// hasLarge allocates the large buffers on first use and reports whether they are available.
func (b *receiveBuffers) hasLarge(ring *uring.Ring, l *Loop) bool {
	if b.large.Buffers == nil && !b.refused {
		if err := b.large.allocate(ring); err != nil {
			l.log.Warn("cannot allocate large receive buffers: large requests will use more CPU", "err", err)
			b.refused = true
		}
	}
	return b.large.Buffers != nil
}

// publish makes the buffers that were put back visible to the kernel.
func (b *receiveBuffers) publish() {
	b.small.Publish()
	if b.large.Buffers != nil {
		b.large.Publish()
	}
}

func (b *receiveBuffers) close() error {
	err := b.small.Close()
	if b.large.Buffers != nil {
		err = errors.Join(err, b.large.Close())
	}
	return err
}

// fitBuffers records a receive of n bytes and reports whether the connection should switch to the
// other buffer size. small is the size of a small buffer.
func (c *Conn) fitBuffers(n, small int) (change bool) {
	io := &c.io
	if n >= small {
		change, io.wantsLargeBuffers, io.smallReceives = !io.wantsLargeBuffers, true, 0
		return change
	}
	if io.wantsLargeBuffers {
		io.smallReceives++
		change = io.smallReceives == maxSmallReceives
		io.wantsLargeBuffers = !change
	}
	return change
}
