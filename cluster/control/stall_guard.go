package control

import (
	"slices"
	"sync/atomic"
	"time"

	"kserver/cluster/control/loader"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
)

// StallGuard gives up this node's leadership of partitions and of the quorum while a disk hangs. If that is one of
// several disks, only its replicas give way. Otherwise it may block the event loops, the quorum and metadata
// loading, so StallGuard never waits for them. The heartbeat reports the stall, using its own timers and connections.
type StallGuard struct {
	cfg    *Config
	quorum *QuorumView
	loader *loader.MetadataLoader

	handingOver atomic.Bool // a handover of the quorum leadership is pending
	shared      sharedThreads
}

// Watch adds a thread or pool that serves all log directories. post runs a function there.
func (g *StallGuard) Watch(post func(func())) { g.shared.add(post) }

// OnStalled is engine.Config.OnStalled.
func (g *StallGuard) OnStalled() {
	if g.cfg.Logs.Stalled() || g.shared.check(g.cfg.Clock.Now(), g.cfg.Broker.Storage.StallTimeout) {
		g.ResignController()
	}
}

// ResignController asks another voter to take over, if this node is the active controller. If
// the quorum is blocked on the disk, the other voters elect a leader without being asked.
func (g *StallGuard) ResignController() {
	if _, here, _ := g.quorum.activeController(); here && g.handingOver.CompareAndSwap(false, true) {
		g.quorum.handOver(func() { g.handingOver.Store(false) })
	}
}

// longDiskWait returns the disk latency that can make a broker session expire. It allows for
// heartbeats that are half a session timeout apart.
func (g *StallGuard) longDiskWait() time.Duration { return g.cfg.Broker.Session.Timeout / 3 }

// appendsBlocked reports whether event loops may be blocked on a disk, and thus cannot read
// heartbeats.
func (g *StallGuard) appendsBlocked() bool {
	appends, _ := g.cfg.Logs.DiskWait()
	return appends >= g.longDiskWait()
}

// syncAllowance is how long another voter may be silent because it syncs the metadata log, judging by this node's own
// disks. While all disks are saturated, an election would only make things worse. A voter with a fast disk allows little.
func (g *StallGuard) syncAllowance() time.Duration {
	return min(4*g.cfg.Logs.RecentCommitWait(), g.cfg.Broker.Storage.StallTimeout/2)
}

// heartbeatController picks the controller for this broker's membership requests. A node that cannot
// write to its disk does not learn about elections, so it tries the other voters in turn. The broker
// could be fenced for missed heartbeats before the stall is confirmed, so it tries them earlier in two
// cases: this node is the active controller but has not heard from the voters, or it knows no active controller
// because its blocked event loops cannot read quorum messages.
func (g *StallGuard) heartbeatController(attempt int) (node peer.Node, here, ok bool) {
	node, here, ok = g.quorum.activeController()
	appends, commits := g.cfg.Logs.DiskWait()
	doubtful := (here && g.quorum.raft.Unconfirmed() >= g.longDiskWait() || !ok) && max(appends, commits) >= g.longDiskWait()
	if !doubtful && !g.wholeNodeStalled() {
		return node, here, ok
	}
	others := slices.DeleteFunc(g.quorum.voters(), func(n peer.Node) bool { return n.ID == g.cfg.Broker.NodeID })
	if len(others) == 0 {
		return node, here, ok
	}
	return others[attempt%len(others)], false, true
}

// stalledDirs returns the log directories whose replicas should give way, if another broker can take over.
func (g *StallGuard) stalledDirs() (stalled metadata.DirSet) {
	dirs := g.cfg.Logs.PartitionDirs()
	for _, d := range dirs {
		if d.Stalled {
			stalled.IDs = append(stalled.IDs, d.ID)
		}
	}
	if g.wholeNodeStalled() || len(stalled.IDs) == len(dirs) {
		stalled = metadata.DirSet{All: true}
	}
	if !stalled.Any() || !replaceable(g.loader.Image(), g.cfg.Broker.NodeID) {
		return metadata.DirSet{}
	}
	return stalled
}

// timings returns the measurements from which the controller finds disks and links that work, but far slower than others.
func (g *StallGuard) timings() *metadata.Timings {
	p := g.cfg.Replicas().Timings()
	p.Exempt = !g.cfg.Live.Current().Replication.ExcludeSlow
	for _, d := range g.cfg.Logs.PartitionDirs() {
		if p.Bytes += d.AppendedBytes; d.Err == nil {
			p.Dirs = append(p.Dirs, metadata.DirWaits{Dir: d.ID, Waits: metadata.Waits{Count: d.CommitWaits, Total: d.CommitWaitTime}})
		}
	}
	return p
}

// wholeNodeStalled reports whether a hung disk affects more than its own replicas.
func (g *StallGuard) wholeNodeStalled() bool {
	return g.cfg.Logs.Stalled() || g.ThreadBlocked()
}

// ThreadBlocked reports whether a hung disk blocks a thread that serves all log directories. It never blocks.
func (g *StallGuard) ThreadBlocked() bool { return g.shared.blocked(g.cfg.Clock.Now()) }

// Needed reports whether the other nodes have failed to take over from this node, for example because
// their disks have stalled too. That is the case if this node is still the active controller, or if a
// partition with a replica here rejects writes with acks=all. Keeping a recovered disk out of service
// would then prolong the outage.
func (g *StallGuard) Needed() bool {
	if _, here, _ := g.quorum.activeController(); here {
		return true
	}
	image := g.loader.Image()
	for t := range image.Topics() {
		minISR := topicSettings{g.cfg.Broker}.minISR(image, t)
		for _, p := range t.Partitions {
			unwritable := p.Leader == metadata.NoLeader || len(p.ISR) < min(p.MinISR(minISR), p.Factor())
			if unwritable && slices.Contains(p.Replicas, g.cfg.Broker.NodeID) {
				return true
			}
		}
	}
	return false
}
