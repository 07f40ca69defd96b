package control

import (
	"slices"
	"sync"
	"time"

	"kserver/cluster/control/quorum"
	"kserver/cluster/metadata"
)

// redirectTime is how long a broker keeps responding after other brokers have taken over its
// partitions. Clients learn the new leaders from these responses (KIP-951). If the connection were
// closed instead, many clients would wait for seconds before they refresh their metadata.
const redirectTime = 500 * time.Millisecond

// Leave hands leadership over before shutdown. The partitions are drained and move first, while the active
// controller is unchanged, and then quorum leadership. Leave calls done once, when the handover is
// complete or no node can take over. done must not block.
func (p *Plane) Leave(done func()) {
	member := p.member.Load()
	if member == nil || !p.cfg.Broker.Session.ControlledShutdown {
		p.Quorum.retire(done)
		return
	}
	replaced := sync.OnceFunc(func() {
		p.Quorum.retire(func() { p.cfg.Clock.AfterFunc(redirectTime, done) })
	})
	p.cfg.Replicas().DrainAll(p.cfg.Broker.ShutdownTimeout/3*2, func() {
		// Even the last broker must tell the controller if the others lack its records.
		if !replaceable(p.Image(), p.cfg.Broker.NodeID) && len(p.cfg.Replicas().Undrained()) == 0 {
			p.Quorum.retire(done)
			return
		}
		member.Leave(replaced)
		p.leaveWithoutController(false, replaced)
	})
}

// leaveWithoutController calls done if two checks, one election timeout apart, find no active
// controller. This happens when the other nodes are stopping too. wasLeaderless is the result of the
// previous check.
func (p *Plane) leaveWithoutController(wasLeaderless bool, done func()) {
	leaderless := p.Quorum.Status().Leader == quorum.NoLeader
	if leaderless && wasLeaderless {
		done()
		return
	}
	p.cfg.Clock.AfterFunc(p.cfg.Broker.Quorum.ElectionTimeout, func() {
		if m := p.member.Load(); !m.Left() {
			p.leaveWithoutController(leaderless, done)
		}
	})
}

// replaceable reports whether a broker other than self is unfenced.
func replaceable(image *metadata.MetadataImage, self int32) bool {
	return slices.ContainsFunc(image.Brokers(), func(b *metadata.Broker) bool { return b.ID != self && !b.Fenced })
}
