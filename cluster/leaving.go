package cluster

import (
	"context"
	"sync"
	"time"

	"kserver/cluster/control/quorum"
	"kserver/cluster/metadata"
)

// referralTime is how long a broker keeps responding after other brokers have taken over its
// partitions. Clients learn the new leaders from these responses (KIP-951). Many clients that find
// a closed connection instead wait for seconds before they refresh their metadata.
const referralTime = 500 * time.Millisecond

// Leave hands leadership over before shutdown: first that of the partitions, while the active
// controller is unchanged, then that of the quorum. It calls done once, when the handover is
// complete or no node can take over. done must not block.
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

// replaceable reports whether another broker is unfenced.
func (b *Node) replaceable() bool {
	for _, other := range b.image().Brokers() {
		if other.ID != b.cfg.Broker.NodeID && !other.Fenced {
			return true
		}
	}
	return false
}

// withoutRoom reports whether every log directory is full or offline while another broker is
// unfenced. Other brokers should then lead until space is free again.
func (b *Node) withoutRoom() bool {
	for _, d := range b.logs.PartitionDirs() {
		if d.Err == nil && !d.Full {
			return false
		}
	}
	return b.replaceable()
}

// leaveWithoutController calls done if there is no active controller at two checks one election
// timeout apart, as when the other nodes are stopping too. without is the result of the previous
// check.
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

// leave calls Leave and waits until it completes or ctx ends.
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

// brokerStops reports whether another broker is in controlled shutdown. The controller then waits
// until the remaining brokers have seen the change.
func (p *publisher) brokerStops(image *metadata.MetadataImage) bool {
	for _, b := range image.Brokers() {
		if b.InControlledShutdown && !b.Fenced && b.ID != p.nodeID {
			return true
		}
	}
	return false
}
