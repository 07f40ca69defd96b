package cluster

import (
	"slices"
	"sync/atomic"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
)

// stalledDisk holds the state with which a node gives up leadership while a disk hangs
// (engine.LogManager.Stalled). The event loops, the quorum and the metadata may all be blocked
// then, so nothing here waits for them. The heartbeat reports the stall, using its own timers and
// connections.
type stalledDisk struct {
	started     atomic.Bool   // NewNode has completed
	handingOver atomic.Bool   // a handover of the quorum leadership is pending
	attempts    atomic.Uint32 // counts heartbeat attempts, to rotate through the voters
}

// leaveControllerRole asks another voter to take over, if this node is the active controller. If
// the quorum is blocked on the disk, the other voters elect a leader without being asked.
func (b *Node) leaveControllerRole() {
	if _, here, _ := b.activeController(); here && b.stall.handingOver.CompareAndSwap(false, true) {
		b.control.handOver(func() { b.stall.handingOver.Store(false) })
	}
}

// longDiskWait returns the disk latency at which sessions are at risk: heartbeats may be half a
// session apart.
func (b *Node) longDiskWait() time.Duration { return b.cfg.Broker.Session.Timeout / 3 }

// appendsBlocked reports whether event loops may be blocked on a disk, and so read no heartbeats.
func (b *Node) appendsBlocked() bool {
	appends, _ := b.logs.DiskWait()
	return appends >= b.longDiskWait()
}

// heartbeatController picks the controller for this broker's membership requests. A node that
// cannot write does not learn of an election, so it tries the other voters in turn. It could be
// fenced for missed heartbeats before the stall is confirmed. It therefore starts early if it
// believes that it is the active controller, or if it knows of none because its blocked event loops
// read no quorum messages.
func (b *Node) heartbeatController() (node peer.Node, here, ok bool) {
	node, here, ok = b.activeController()
	appends, commits := b.logs.DiskWait()
	doubtful := (here || !ok) && max(appends, commits) >= b.longDiskWait()
	if !doubtful && !b.logs.Stalled() {
		return node, here, ok
	}
	others := slices.DeleteFunc(b.controllers(), func(n peer.Node) bool { return n.ID == b.cfg.Broker.NodeID })
	if len(others) == 0 {
		return node, here, ok
	}
	return others[b.stall.attempts.Add(1)%uint32(len(others))], false, true
}

// givesWay reports whether a disk hangs while another broker can take over.
func (b *Node) givesWay() bool { return b.logs.Stalled() && b.replaceable() }

// needed reports whether other nodes have failed to replace this node, as when their disks have
// stalled too: this node is still the active controller, or a partition with a replica here rejects
// writes with acks=all. Keeping a recovered disk out of service would then prolong the outage.
func (b *Node) needed() bool {
	if _, here, _ := b.activeController(); here {
		return true
	}
	image := b.image()
	for t := range image.Topics() {
		minISR := b.minISR(image, t)
		for _, p := range t.Partitions {
			unwritable := p.Leader == metadata.NoLeader || len(p.ISR) < min(minISR, len(p.Replicas))
			if unwritable && slices.Contains(p.Replicas, b.cfg.Broker.NodeID) {
				return true
			}
		}
	}
	return false
}
