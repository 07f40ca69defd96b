package quorum

import (
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"kserver/cluster/metadata"
)

// progress tracks another controller, in addition to Raft's own progress tracking.
type progress struct {
	heard time.Time // time of its last message
	gone  bool      // its connection has closed since then
	holds time.Time // time of its last message with Holds set
	// unregistered means that its broker has been unregistered since its last message.
	unregistered bool
	// These fields are used while this controller is the leader. answered is the time of an earlier
	// response, and last is the leader's last index at that time. caughtUp is the latest time at which
	// the other controller had the leader's whole log.
	answered time.Time
	last     uint64
	caughtUp time.Time
	// confirmed is the latest time at which the other controller is known to have followed this leader. It is
	// zero after its connection has closed.
	confirmed time.Time
	// snapshot is the time when a snapshot was sent to the controller. expireSnapshots resets it to zero.
	snapshot time.Time
}

// followerTimeout is how long a non-voting controller may be silent before it is removed (Kafka's
// LeaderState.OBSERVER_SESSION_TIMEOUT_MS).
const followerTimeout = 5 * time.Minute

// heardFrom records that a message from another controller has arrived.
func (q *Quorum) heardFrom(id int32) *progress {
	p := q.progress[id]
	if p == nil {
		p = &progress{}
		q.progress[id] = p
	}
	p.heard, p.gone, p.unregistered = q.cfg.Clock.Now(), false, false
	return p
}

// answered updates a controller's progress after a response. The controller counts as caught up when
// it has all entries that the leader had at an earlier response (KIP-836).
func (q *Quorum) answered(id int32) {
	p, ok := q.node.Status().Progress[raftID(id)]
	if !ok {
		return
	}
	one, last := q.heardFrom(id), q.store.last()
	switch {
	case p.Match >= last:
		one.caughtUp = one.heard
	case one.last > 0 && p.Match >= one.last:
		one.caughtUp = one.answered
	case one.last > 0 && one.last <= last:
		return // with high latency, several responses arrive before the controller has the entry at index last
	}
	one.answered, one.last = one.heard, last
}

// confirmedBy records that a controller has responded in term to a request of this leader. The time of the request
// counts, because the response may have waited while this process was paused.
func (q *Quorum) confirmedBy(id int32, term uint64, asked time.Time) {
	if p := q.progress[id]; p != nil && term == q.state.Term && asked.After(p.confirmed) {
		p.confirmed = asked
		q.publishStatus()
	}
}

// Unconfirmed returns the time since a majority of the voters last followed this controller. No other leader was elected
// before then.
func (q *Quorum) Unconfirmed() time.Duration {
	s, now := q.status.Load(), q.cfg.Clock.Now()
	if s.Leader != q.cfg.Self.ID {
		return math.MaxInt64
	}
	ages := make([]time.Duration, len(s.Voters))
	for i, v := range s.Voters {
		if v.ID != s.Leader {
			ages[i] = now.Sub(v.confirmed)
		}
	}
	slices.Sort(ages)
	return ages[len(ages)/2]
}

// isReachable reports whether another controller has sent a message recently and is still connected.
func (q *Quorum) isReachable(id int32) bool {
	p := q.progress[id]
	return p != nil && !p.gone && q.cfg.Clock.Now().Sub(p.heard) < 2*q.cfg.LeaderTimeout
}

// isDuplicateID reports whether a join message uses the id of a different, running controller. This is
// the case if the known controller has metadata, and the sender has another log directory or an empty
// log. Responses without metadata prove nothing, because after a disk loss they come from the sender
// itself.
func (q *Quorum) isDuplicateID(m Message) bool {
	p := q.progress[m.From]
	if p == nil || !q.isReachable(m.From) {
		return false
	}
	holds := q.cfg.Clock.Now().Sub(p.holds) < 2*q.cfg.LeaderTimeout
	if at := position(q.state.Members, m.From); at >= 0 && !q.state.Members[at].Directory.IsZero() {
		known := q.member(m.From)
		// A sender with metadata at the known address is the same controller, which has caught up on a new disk.
		same := !m.Empty && known.Host == m.Sender.Host && known.Port == m.Sender.Port
		return holds && !same && known.Directory != m.Sender.Directory
	}
	return holds && m.Empty
}

// caughtUpNow reports whether another controller was recently caught up with this leader.
func (q *Quorum) caughtUpNow(id int32) bool {
	p := q.progress[id]
	return p != nil && !p.caughtUp.IsZero() && q.cfg.Clock.Now().Sub(p.caughtUp) < 2*q.cfg.LeaderTimeout
}

// majorityReachable reports whether a majority of the voters in list is reachable.
func (q *Quorum) majorityReachable(list []Member) bool {
	there := 0
	for _, m := range list {
		if m.Votes && (m.ID == q.cfg.Self.ID || q.isReachable(m.ID)) {
			there++
		}
	}
	return there > confVoters(list)/2
}

// snapshotTimeout is how long the leader waits for a snapshot to arrive before it sends it again.
const snapshotTimeout = 20 * time.Second

// expireSnapshots reports timed-out snapshots to Raft as failed, so that Raft probes those controllers again.
func (q *Quorum) expireSnapshots() {
	for id, p := range q.progress {
		if !p.snapshot.IsZero() && q.cfg.Clock.Now().Sub(p.snapshot) > snapshotTimeout {
			p.snapshot = time.Time{}
			q.node.ReportSnapshot(raftID(id), raft.SnapshotFailure)
		}
	}
}

// noteUnregistered marks the controllers whose brokers a batch unregisters.
func (q *Quorum) noteUnregistered(c metadata.Committed) {
	for _, r := range c.Records {
		if b, ok := r.(*metadata.UnregisterBrokerRecord); ok && q.progress[b.ID] != nil {
			q.progress[b.ID].unregistered = true
		}
	}
}

// removeSilentFollower suggests removing a follower that has been silent for followerTimeout, or since it was unregistered.
func (q *Quorum) removeSilentFollower() {
	for _, id := range q.followers {
		if p := q.progress[id]; p == nil {
			q.heardFrom(id) // start its timeout now
		} else if q.cfg.Clock.Now().Sub(p.heard) > followerTimeout || p.unregistered && !q.isReachable(id) {
			q.suggest(Change{Forget, q.member(id)})
			return
		}
	}
}

// suggest requests a membership change, unless one is in progress or was requested within the last
// heartbeat interval.
func (q *Quorum) suggest(c Change) {
	if now := q.cfg.Clock.Now(); q.changing <= q.applied && now.Sub(q.suggested) >= q.cfg.heartbeatInterval() {
		q.suggested = now
		q.cfg.Suggest(c)
	}
}
