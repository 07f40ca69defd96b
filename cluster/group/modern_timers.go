package group

import (
	"time"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// fence removes a member that did not keep a deadline; why goes to the log.
type fence[M modernMemberOf] func(ev *coordinator.Event, m M, why string)

// fenceBackoff is the pause before another attempt to remove a member that keeps its partitions.
const fenceBackoff = time.Second

// awaitHeartbeat gives m a whole session timeout from now to be heard of again. Call it as soon as a member is
// stored: a later step of its request may fail, and nothing removes a member that has no session.
func (g *modernGroup[M]) awaitHeartbeat(ev *coordinator.Event, m M, timeout time.Duration, f fence[M]) {
	c := m.common()
	c.session.extend(ev, timeout, func(ev *coordinator.Event) {
		if g.members[c.id] == m {
			f(ev, m, "the member session expired")
		}
	})
}

// awaitRevocation gives m its rebalance timeout, from now, to give up what it was asked for. Called after each step of m,
// it stops the timer of one that has.
func (g *modernGroup[M]) awaitRevocation(ev *coordinator.Event, m M, timeout time.Duration, f fence[M]) {
	c := m.common()
	stopTimer(&c.revocation)
	if c.state != memberUnrevoked {
		return
	}
	epoch := c.epoch
	c.revocation = ev.After(timeout, func(ev *coordinator.Event) {
		if g.members[c.id] == m && c.state == memberUnrevoked && c.epoch == epoch {
			f(ev, m, "the member did not give up its partitions within its rebalance timeout")
			if g.members[c.id] == m { // the write failed, and heartbeats keep the session alive
				g.awaitRevocation(ev, m, fenceBackoff, f)
			}
		}
	})
}

// stopTimers ends both.
func (m *modernMember) stopTimers() {
	m.session.stop()
	stopTimer(&m.revocation)
}

// unloaded implements group. Nobody waits in a modern group: all is answered at once.
func (g *modernGroup[M]) unloaded(*coordinator.Event, *shard, protocol.ErrorCode) {
	for _, m := range g.members {
		m.common().stopTimers()
	}
}
