package cluster

import (
	"context"
	"sync"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/quorum"
)

// referralTime is how long a broker goes on to answer after others have taken over its partitions. Clients learn the
// leaders from its answers (KIP-951); many that find a closed connection instead wait for seconds before they ask
// for metadata again.
const referralTime = 500 * time.Millisecond

// Leave has others take over what this node leads before it stops: first its partitions, while the controller is
// where it was, and then the quorum. done is called once, when they have or when nobody can; it must not block.
func (b *Node) Leave(done func()) {
	c := b.control
	member := c.member.Load()
	if member == nil || !b.cfg.Broker.Session.ControlledShutdown || !b.replaceable() {
		c.handOver(done)
		return
	}
	replaced := sync.OnceFunc(func() {
		c.handOver(func() { b.env.Clock.AfterFunc(referralTime, done) })
	})
	member.Leave(replaced)
	b.leaveWithoutController(false, replaced)
}

// replaceable reports whether another broker serves.
func (b *Node) replaceable() bool {
	for _, other := range b.image().Brokers() {
		if other.ID != b.cfg.Broker.NodeID && !other.Fenced {
			return true
		}
	}
	return false
}

// withoutRoom reports whether clients' appends find no room on any disk here while another broker serves: that one is to
// lead until there is room again.
func (b *Node) withoutRoom() bool {
	for _, d := range b.logs.PartitionDirs() {
		if d.Err == nil && !d.Full {
			return false
		}
	}
	return b.replaceable()
}

// leaveWithoutController calls done when no controller is there, now and an election later: the other nodes may stop,
// too. without says that there was none the last time.
func (b *Node) leaveWithoutController(without bool, done func()) {
	gone := b.quorumStatus().Leader == quorum.NoLeader
	if gone && without {
		done()
		return
	}
	b.env.Clock.AfterFunc(b.cfg.Broker.Quorum.ElectionTimeout, func() {
		if m := b.control.member.Load(); !m.Left() {
			b.leaveWithoutController(gone, done)
		}
	})
}

// leave waits for Leave, until ctx ends.
func (b *Node) leave(ctx context.Context) {
	if ctx.Err() != nil {
		return
	}
	left := make(chan struct{})
	b.Leave(func() { close(left) })
	select {
	case <-left:
	case <-ctx.Done():
	}
}

// brokerStops reports whether a broker other than this one is about to go: its controller waits until the others know.
func (p *publisher) brokerStops(image *metadata.MetadataImage) bool {
	for _, b := range image.Brokers() {
		if b.InControlledShutdown && !b.Fenced && b.ID != p.nodeID {
			return true
		}
	}
	return false
}
