package cluster

import (
	"slices"
	"sync/atomic"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
)

// stalledDisk is how a node gives up its duties while a disk hangs (engine.LogManager.Stalled).
// The event loops, the quorum and the metadata may all be blocked then. So nothing here waits for
// them: the heartbeat carries the news, on timers and connections of its own.
type stalledDisk struct {
	started     atomic.Bool   // the node is composed
	handingOver atomic.Bool   // the quorum has not answered yet
	attempts    atomic.Uint32 // to reach a controller
}

// leaveControllerRole asks another voter to become the active controller, if this node is it. If the quorum
// is blocked on the disk, the other voters elect one without being asked.
func (b *Node) leaveControllerRole() {
	if _, here, _ := b.activeController(); here && b.stall.handingOver.CompareAndSwap(false, true) {
		b.control.handOver(func() { b.stall.handingOver.Store(false) })
	}
}

// longDiskWait is the wait for the disk from which sessions are at risk: heartbeats may be half a session apart.
func (b *Node) longDiskWait() time.Duration { return b.cfg.Broker.Session.Timeout / 3 }

// appendsBlocked reports whether event loops may be blocked on a disk, and so read no heartbeats.
func (b *Node) appendsBlocked() bool {
	appends, _ := b.logs.DiskWait()
	return appends >= b.longDiskWait()
}

// heartbeatController finds the controller for the requests of this broker's membership. A node that
// cannot write does not learn of an election, so it asks the other voters in turn. It would be fenced for
// its silence before the stall is certain, so it starts early if it takes itself for the active controller,
// or knows of none because its blocked event loops read no messages of the quorum.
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

// needed reports whether the others cannot replace this node, as when their disks have stalled too: the
// controller role is still here, or a partition with a replica here takes no writes with acks=all.
// Keeping a disk that works again out of service would then prolong the outage.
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
