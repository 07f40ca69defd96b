package group

import (
	"time"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// fence removes a member after a timeout. why is the reason to log.
type fence[M modernMemberOf] func(ev *coordinator.Event, m M, why string)

// fenceBackoff is the retry delay after a failed write that should have removed a member whose
// revocation timed out.
const fenceBackoff = time.Second

// awaitHeartbeat restarts m's session timeout. Call it as soon as a member is persisted: a later
// step of the request may fail, and a member without a session timer is never removed.
func (g *modernGroup[M]) awaitHeartbeat(ev *coordinator.Event, m M, timeout time.Duration, f fence[M]) {
	c := m.common()
	c.session.extend(ev, timeout, func(ev *coordinator.Event) {
		if g.members[c.id] == m {
			f(ev, m, "the member session expired")
		}
	})
}

// awaitRevocation restarts m's rebalance timeout if m has a pending revocation, and stops it
// otherwise. Call it after each reconciliation step.
func (g *modernGroup[M]) awaitRevocation(ev *coordinator.Event, m M, timeout time.Duration, f fence[M]) {
	c := m.common()
	stopTimer(&c.revocation)
	if c.state != memberUnrevoked {
		return
	}
	epoch := c.epoch
	c.revocation = ev.After(timeout, func(ev *coordinator.Event) {
		if g.members[c.id] == m && c.state == memberUnrevoked && c.epoch == epoch {
			f(ev, m, "the member did not revoke its partitions within its rebalance timeout")
			if g.members[c.id] == m { // the write failed, and heartbeats keep the session alive
				g.awaitRevocation(ev, m, fenceBackoff, f)
			}
		}
	})
}

// stopTimers stops the session and revocation timers.
func (m *modernMember) stopTimers() {
	m.session.stop()
	stopTimer(&m.revocation)
}

// unloaded implements group. A modern group never parks requests, so only timers need to be stopped.
func (g *modernGroup[M]) unloaded(*coordinator.Event, *shard, protocol.ErrorCode) {
	for _, m := range g.members {
		m.common().stopTimers()
	}
}
