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

func groupOf(large bool) uint16 {
	if large {
		return largeGroup
	}
	return smallGroup
}

// receiveBuffers holds the io_uring receive buffers of one loop.
type receiveBuffers struct {
	small, large *uring.Buffers // large is nil until a connection needs it
	refused      bool           // allocating the large buffers failed
	count, bytes int            // number and size of the large buffers
}

func (b *receiveBuffers) open(ring *uring.Ring, cfg *Config) (err error) {
	b.count, b.bytes = max(cfg.RingBuffers/fewerLarge, minRingBuffers), cfg.RingBufferBytes*largeFactor
	b.small, err = ring.NewBuffers(smallGroup, cfg.RingBuffers, cfg.RingBufferBytes)
	return err
}

// hasLarge allocates the large buffers on first use and reports whether they are available.
func (b *receiveBuffers) hasLarge(ring *uring.Ring, l *Loop) bool {
	if b.large == nil && !b.refused {
		var err error
		if b.large, err = ring.NewBuffers(largeGroup, b.count, b.bytes); err != nil {
			l.log.Warn("cannot allocate large receive buffers: large requests will use more CPU", "err", err)
			b.large, b.refused = nil, true
		}
	}
	return b.large != nil
}

func (b *receiveBuffers) group(large bool) *uring.Buffers {
	if large {
		return b.large
	}
	return b.small
}

// publish makes the buffers that were put back visible to the kernel.
func (b *receiveBuffers) publish() {
	b.small.Publish()
	if b.large != nil {
		b.large.Publish()
	}
}

func (b *receiveBuffers) close() error {
	err := b.small.Close()
	if b.large != nil {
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
