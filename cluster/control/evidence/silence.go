package evidence

import (
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/internal/idset"
)

// Missing heartbeats do not prove that a broker has failed: the controller may be cut off or overloaded, or only
// the heartbeats are late. So the short session counts only while no other evidence speaks for the broker. No evidence
// extends it beyond Kafka's. Nor do heartbeats prove that a leader works: its followers may be unable to reach it.

// sessionLeft returns the time until a broker is fenced, unless there is new evidence.
func (t *Tracker) sessionLeft(b *metadata.Broker, now time.Time) time.Duration {
	s, timeout := t.Broker(b.ID), t.SessionTimeout(b)
	silence := now.Sub(s.session.heard)
	unexplained := min(silence, now.Sub(s.session.seen), now.Sub(s.timing.strainedUntil), now.Sub(t.doubted))
	if s.session.acksOne && t.cfg.ExtendSessions { // it may have the only copy of acknowledged records, and may return
		unexplained = 0
	}
	return min(timeout-unexplained, max(timeout, metadata.KafkaSession)-silence)
}

// doubtSelf restarts the short sessions if the silence may be this controller's own fault: if it has not heard from
// the quorum, or from any broker, for half a session. An explicit broker.session.timeout.ms yields only to the former.
func (t *Tracker) doubtSelf(image *metadata.MetadataImage, now time.Time) {
	limit := t.cfg.SessionTimeout / 2
	if t.cfg.Unconfirmed() > limit || t.cfg.ExtendSessions && now.Sub(t.lastHeartbeat) > limit && !t.isPair(image) {
		t.doubted = now
	}
}

// takeContacts takes the evidence in a heartbeat: that this controller can be reached, and what the sender knows of others.
// It reports whether the sender can reach other brokers than before.
func (t *Tracker) takeContacts(image *metadata.MetadataImage, b *metadata.Broker, contacts []metadata.Contact) bool {
	now := t.cfg.Now()
	if t.doubtSelf(image, now); b.ID != t.cfg.Local { // the local broker says nothing about the network
		t.lastHeartbeat = now
	}
	session := &t.of(b.ID).session
	before, fresh := session.unreachable, session.reported // the first heartbeat may have been built long ago, for another controller
	session.reported, session.refuses, session.unreachable, session.refusing = true, false, nil, nil
	for _, contact := range contacts[:min(len(contacts), 2*len(image.Brokers()))] {
		if _, ok := image.Broker(contact.Broker); !ok {
			continue
		}
		other := &t.of(contact.Broker).session
		if t.cfg.ExtendSessions && fresh && contact.Silence >= 0 && contact.Silence < now.Sub(other.seen) {
			other.seen = now.Add(-contact.Silence)
		}
		if contact.Unreachable {
			session.unreachable = append(session.unreachable, contact.Broker)
		}
		if contact.Refuses {
			session.refusing = append(session.refusing, contact.Broker)
		}
	}
	if len(idset.Without(session.unreachable, before...)) > 0 {
		t.cfg.Logger.Warn("broker cannot reach other brokers: check the network and their inter-broker listeners",
			"broker", b.ID, "unreachable", session.unreachable)
	}
	return !slices.Equal(session.unreachable, before)
}

// Refused notes that a broker has no connection to the controller, and refuses a new one.
func (t *Tracker) Refused(id int32) { t.of(id).session.refuses = true }

// Exited reports whether a broker's process has exited, so that nobody need wait for its session and lease. A refusal that
// follows a long silence suggests a firewall instead, and does not shorten the session of a broker that takes acks=1.
func (t *Tracker) Exited(image *metadata.MetadataImage, b *metadata.Broker) bool {
	s := &t.Broker(b.ID).session
	return s.refuses && !(s.acksOne && t.cfg.Now().Sub(s.heard) > t.SessionTimeout(b)) && t.refusalConfirmed(image, b.ID)
}

// refusalConfirmed reports whether a broker also refuses another node, or has no follower there that could tell. A firewall
// that rejects only this controller must not depose a leader that still holds its lease.
func (t *Tracker) refusalConfirmed(image *metadata.MetadataImage, id int32) bool {
	witnesses := map[int32]bool{}
	for _, b := range image.Brokers() {
		session := &t.Broker(b.ID).session
		witnesses[b.ID] = b.ID != t.cfg.Local && !b.RunsKafka() && !session.refuses
		if witnesses[b.ID] && slices.Contains(session.refusing, id) {
			return true
		}
	}
	for topic := range image.Topics() {
		for _, p := range topic.Partitions {
			if p.Leader == id && slices.ContainsFunc(p.ISR, func(follower int32) bool { return witnesses[follower] }) {
				return false
			}
		}
	}
	return true
}

// isPair reports whether the only unfenced brokers are the local one and one other. No third can then be heard.
func (t *Tracker) isPair(image *metadata.MetadataImage) bool {
	others := 0
	for _, b := range image.Brokers() {
		if !b.Fenced && b.ID != t.cfg.Local {
			others++
		}
	}
	return others == 1 && t.cfg.Local >= 0
}

// Unreachable reports whether none of the other running replicas of p can reach a broker. There must be two of them,
// because a single one may itself be cut off.
func (v *View) Unreachable(p *metadata.Partition, broker int32) bool {
	witnesses := 0
	for _, id := range p.Replicas {
		switch session := &v.Broker(id).session; {
		case slices.Contains(session.unreachable, broker):
			witnesses++
		case id != broker && session.open():
			return false
		}
	}
	return witnesses >= 2
}
