package controller

import (
	"maps"
	"slices"
	"time"

	"kserver/cluster/metadata"
)

// Missing heartbeats do not prove that a broker has failed: the controller may be cut off or overloaded, or only
// the heartbeats are late. So the short session counts only while no other evidence speaks for the broker. No evidence
// extends it beyond Kafka's. Nor do heartbeats prove that a leader works: its followers may be unable to reach it.

// sessionLeft returns the time until a broker is fenced, unless there is new evidence.
func (c *Controller) sessionLeft(b *metadata.Broker, now time.Time) time.Duration {
	s, timeout := c.sessions.peek(b.ID), c.sessionTimeout(b)
	silence := now.Sub(s.session.heard)
	unexplained := min(silence, now.Sub(s.session.seen), now.Sub(s.timing.strainedUntil), now.Sub(c.sessions.doubted))
	if s.session.acksOne && c.cfg.ExtendSessions { // it may have the only copy of acknowledged records, and may return
		unexplained = 0
	}
	return min(timeout-unexplained, max(timeout, metadata.KafkaSession)-silence)
}

// doubtSelf restarts the short sessions if the silence may be this controller's own fault: if it has not heard from
// the quorum, or from any broker, for half a session. An explicit broker.session.timeout.ms yields only to the former.
func (c *Controller) doubtSelf(now time.Time) {
	limit := c.cfg.SessionTimeout / 2
	if c.cfg.Unconfirmed() > limit || c.cfg.ExtendSessions && now.Sub(c.sessions.lastHeartbeat) > limit && !c.isPair() {
		c.sessions.doubted = now
	}
}

// handleContacts takes the evidence in a heartbeat: that this controller can be reached, and what the sender knows of others.
func (c *Controller) handleContacts(b *metadata.Broker, contacts []metadata.Contact) {
	if c.epoch == 0 {
		return
	}
	now := c.awake.Now()
	if c.doubtSelf(now); b.ID != c.localBroker() { // the local broker says nothing about the network
		c.sessions.lastHeartbeat = now
	}
	session := &c.sessions.of(b.ID).session
	before, fresh := session.unreachable, session.reported // the first heartbeat may have been built long ago, for another controller
	session.reported, session.refuses, session.unreachable, session.refusing = true, false, nil, nil
	for _, contact := range contacts[:min(len(contacts), 2*len(c.draft.Brokers()))] {
		if _, ok := c.draft.Broker(contact.Broker); !ok {
			continue
		}
		other := &c.sessions.of(contact.Broker).session
		if c.cfg.ExtendSessions && fresh && contact.Silence >= 0 && contact.Silence < now.Sub(other.seen) {
			other.seen = now.Add(-contact.Silence)
		}
		if contact.Unreachable {
			session.unreachable = append(session.unreachable, contact.Broker)
		}
		if contact.Refuses {
			session.refusing = append(session.refusing, contact.Broker)
		}
	}
	if !slices.Equal(session.unreachable, before) {
		if len(without(session.unreachable, before...)) > 0 {
			c.log.Warn("broker cannot reach other brokers: check the network and their inter-broker listeners",
				"broker", b.ID, "unreachable", session.unreachable)
		}
		c.sessions.leaders.version = 0 // other preferred replicas may be ready now
		c.reconcileAll()
	}
	if len(session.refusing) > 0 {
		c.fenceExited()
	}
}

// Unreachable reports that a broker has no connection to this controller, and refuses a new one. epoch is the broker epoch
// that was probed; the call is ignored if the broker has registered again since.
func (c *Controller) Unreachable(id int32, epoch int64) {
	c.cfg.Executor.Post(func() {
		if c.epoch == 0 || id == c.localBroker() {
			return
		}
		if b, ok := c.draft.Broker(id); ok && b.Epoch == epoch && !b.Fenced {
			c.sessions.of(id).session.refuses = true
			c.fenceExited()
		}
	})
}

// fenceExited fences the brokers whose process has exited, without waiting for their sessions and leases. A refusal that
// follows a long silence suggests a firewall instead, and does not shorten the session of a broker that takes acks=1.
func (c *Controller) fenceExited() {
	for _, id := range slices.Sorted(maps.Keys(c.sessions.brokers)) {
		session := &c.sessions.peek(id).session
		if !session.refuses || !c.refusalConfirmed(id) {
			continue
		}
		if b, ok := c.draft.Broker(id); ok && !(session.acksOne && c.awake.Now().Sub(session.heard) > c.sessionTimeout(b)) {
			c.log.Warn("fencing broker: it is unreachable", "broker", id)
			c.fence(id, b.Epoch, c.logFailure("fence a broker"))
		}
	}
}

// refusalConfirmed reports whether a broker also refuses another node, or has no follower there that could tell. A firewall
// that rejects only this controller must not depose a leader that still holds its lease.
func (c *Controller) refusalConfirmed(id int32) bool {
	witnesses := map[int32]bool{}
	for _, b := range c.draft.Brokers() {
		session := &c.sessions.peek(b.ID).session
		witnesses[b.ID] = b.ID != c.localBroker() && b.Drains() && !session.refuses
		if witnesses[b.ID] && slices.Contains(session.refusing, id) {
			return true
		}
	}
	for t := range c.draft.Topics() {
		for _, p := range t.Partitions {
			if p.Leader == id && slices.ContainsFunc(p.ISR, func(follower int32) bool { return witnesses[follower] }) {
				return false
			}
		}
	}
	return true
}

// isPair reports whether the only unfenced brokers are the local one and one other. No third can then be heard.
func (c *Controller) isPair() bool {
	others := 0
	for _, b := range c.draft.Brokers() {
		if !b.Fenced && b.ID != c.localBroker() {
			others++
		}
	}
	return others == 1 && !c.cfg.Dedicated
}

// unreachable reports whether none of the other running replicas of p can reach a broker. There must be two of them,
// because a single one may itself be cut off.
func (s *sessions) unreachable(p *metadata.Partition, broker int32) bool {
	witnesses := 0
	for _, id := range p.Replicas {
		switch session := &s.peek(id).session; {
		case slices.Contains(session.unreachable, broker):
			witnesses++
		case id != broker && session.open():
			return false
		}
	}
	return witnesses >= 2
}
