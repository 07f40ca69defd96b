package quorum

import (
	"slices"
	"time"

	"kserver/cluster/metadata"
)

// Status is a controller's view of the quorum.
type Status struct {
	Leader int32 // NoLeader when none is known
	Epoch  int32
	// Active means that this node is the leader and has committed an entry in its epoch. Before that,
	// a new leader does not know how much of its log is committed.
	Active bool
	// Committed is the high watermark, and LogEnd the end offset of the local log. Both are exclusive.
	Committed, LogEnd int64
	// LogEpoch is the leader epoch of the last entry in the local log or snapshot, or 0 if there is none.
	LogEpoch int32
	// Voters and Followers (the non-voting members) are sorted by id.
	Voters, Followers []MemberStatus
	// Remembers means that this node has all entries it acknowledged. Voting means that it is also a
	// voter, and may vote now.
	Remembers, Voting bool
	// Recovery is the recovery from a lost quorum with which the local log began, if any.
	Recovery metadata.Recovery
	// KafkaOnly means that Kafka wrote the whole log. TakeoverEpoch is the epoch of the first entry that
	// Kafka did not write, or 0 if the log has no such entry after its snapshot.
	KafkaOnly     bool
	TakeoverEpoch int32
	// AlwaysAlone means that this node is the only voter and there has never been another member.
	AlwaysAlone bool
	// Formed means that this process formed the cluster, alone or with the controllers at
	// Config.Addresses. In that case no member list of this cluster has an older directory id for this
	// node.
	Formed bool
}

// MemberStatus is the leader's view of one controller. On other nodes, LogEnd is -1 for every member
// but the node itself.
type MemberStatus struct {
	Member
	LogEnd int64
	// Heard is the time of the member's last response, and CaughtUp the last time it had the leader's
	// whole log. They are zero if that never happened, or if this node is not the leader.
	Heard, CaughtUp time.Time
	confirmed       time.Time // see progress
}

// Status returns this controller's current view of the quorum.
func (q *Quorum) Status() Status { return *q.status.Load() }

func (q *Quorum) publishStatus() {
	s := &Status{Leader: q.role.leader, Epoch: q.role.epoch, LogEnd: q.store.log.End(), Voting: q.state.Remembers && q.votes && !q.abstains()}
	s.Active, s.AlwaysAlone, s.Formed = q.role.leading, q.alwaysAlone(), q.forming.formed
	s.LogEpoch, s.Remembers, s.Recovery = q.store.lastEpoch(), q.state.Remembers, q.recovery
	s.KafkaOnly, s.TakeoverEpoch = q.store.firstOwn == notTakenOver, q.store.takeoverEpoch()
	if q.applied > 0 {
		s.Committed = q.store.end(q.applied)
	}
	if old := q.status.Load(); old != nil && old.Leader == s.Leader && old.Epoch == s.Epoch && old.LogEnd == s.LogEnd &&
		old.LogEpoch == s.LogEpoch && old.Committed == s.Committed && old.Voting == s.Voting && old.Remembers == s.Remembers &&
		s.Leader != q.cfg.Self.ID {
		return
	}
	known := q.node.Status().Progress
	for _, m := range q.state.Members {
		one := MemberStatus{Member: q.configured(m), LogEnd: -1}
		if m.ID == q.cfg.Self.ID {
			one.Member, one.LogEnd = q.self(), s.LogEnd
			if s.Leader == m.ID {
				one.Heard = q.cfg.Clock.Now()
				one.CaughtUp = one.Heard
			}
		} else if p, ok := known[raftID(m.ID)]; ok {
			one.LogEnd = q.store.end(p.Match)
			if p := q.progress[m.ID]; p != nil {
				one.Heard, one.CaughtUp, one.confirmed = p.heard, p.caughtUp, p.confirmed
			}
		}
		if m.Votes {
			s.Voters = append(s.Voters, one)
		} else {
			s.Followers = append(s.Followers, one)
		}
	}
	byID := func(a, b MemberStatus) int { return int(a.ID) - int(b.ID) }
	slices.SortFunc(s.Voters, byID)
	slices.SortFunc(s.Followers, byID)
	q.status.Store(s)
}
