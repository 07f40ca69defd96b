package quorum

import (
	"time"

	"go.etcd.io/raft/v3"
)

// progress is what this controller knows of another one, beside what raft does.
type progress struct {
	heard time.Time // its last message
	gone  bool      // its connection was closed since
	holds time.Time // the last message that said that it has metadata
	// While this controller leads: an earlier answer, this one's last entry at that time, and the last
	// time at which the other had all that this one had.
	answered time.Time
	last     uint64
	caughtUp time.Time
	// snapshot is when it was sent a snapshot, zero when that has ended.
	snapshot time.Time
}

// followerTimeout is how long a controller without a vote may be silent before it is forgotten (Kafka's
// LeaderState.OBSERVER_SESSION_TIMEOUT_MS).
const followerTimeout = 5 * time.Minute

// heardFrom notes a sign of life of another controller.
func (q *Quorum) heardFrom(id int32) *progress {
	p := q.progress[id]
	if p == nil {
		p = &progress{}
		q.progress[id] = p
	}
	p.heard, p.gone = q.cfg.Clock.Now(), false
	return p
}

// answered notes how far another controller is. It has caught up when it has what this leader had at an
// earlier answer (KIP-836).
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
		return // a distant controller answers several times before it has that entry
	}
	one.answered, one.last = one.heard, last
}

// answers reports whether another controller was there a moment ago.
func (q *Quorum) answers(id int32) bool {
	p := q.progress[id]
	return p != nil && !p.gone && q.cfg.Clock.Now().Sub(p.heard) < 2*q.cfg.LeaderTimeout
}

// isAnother reports whether a controller that asks is not the one that is known by its id, which is there: it has
// another log directory, or nothing at all, while that one has metadata. Answers without metadata prove nothing:
// after the loss of a disk, the controller that answers is the one that asks.
func (q *Quorum) isAnother(m Message) bool {
	p := q.progress[m.From]
	if p == nil || !q.answers(m.From) {
		return false
	}
	holds := q.cfg.Clock.Now().Sub(p.holds) < 2*q.cfg.LeaderTimeout
	if at := position(q.state.Members, m.From); at >= 0 && !q.state.Members[at].Directory.IsZero() {
		known := q.member(m.From)
		// One with metadata at the known address is the one that answers: it has caught up on a new disk.
		same := !m.Empty && known.Host == m.Sender.Host && known.Port == m.Sender.Port
		return holds && !same && known.Directory != m.Sender.Directory
	}
	return holds && m.Empty
}

// caughtUpNow reports whether another controller keeps up with this leader.
func (q *Quorum) caughtUpNow(id int32) bool {
	p := q.progress[id]
	return p != nil && !p.caughtUp.IsZero() && q.cfg.Clock.Now().Sub(p.caughtUp) < 2*q.cfg.LeaderTimeout
}

// majorityAnswers reports whether a majority of the voters in a list is there.
func (q *Quorum) majorityAnswers(list []Member) bool {
	there := 0
	for _, m := range list {
		if m.Votes && (m.ID == q.cfg.Self.ID || q.answers(m.ID)) {
			there++
		}
	}
	return there > confVoters(list)/2
}

// snapshotTimeout is how long a snapshot may take to another controller before it is sent again.
const snapshotTimeout = 20 * time.Second

// sendAgain has raft look anew at controllers that a snapshot may not have reached.
func (q *Quorum) sendAgain() {
	for id, p := range q.progress {
		if !p.snapshot.IsZero() && q.cfg.Clock.Now().Sub(p.snapshot) > snapshotTimeout {
			p.snapshot = time.Time{}
			q.node.ReportSnapshot(raftID(id), raft.SnapshotFailure)
		}
	}
}

// forgetSilent ends the part of a follower that has said nothing for long.
func (q *Quorum) forgetSilent() {
	for _, id := range q.followers {
		if p := q.progress[id]; p == nil {
			q.heardFrom(id) // the time begins now
		} else if q.cfg.Clock.Now().Sub(p.heard) > followerTimeout {
			q.suggest(Change{Forget, q.member(id)})
			return
		}
	}
}

// suggest has a change of the members made, soon, if none is under way.
func (q *Quorum) suggest(c Change) {
	if now := q.cfg.Clock.Now(); q.changing <= q.applied && now.Sub(q.suggested) >= q.cfg.heartbeatInterval() {
		q.suggested = now
		q.cfg.Suggest(c)
	}
}
