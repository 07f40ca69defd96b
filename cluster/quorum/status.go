package quorum

import (
	"slices"
	"time"
)

// Status is what a controller knows of the quorum.
type Status struct {
	Leader int32 // NoLeader when none is known
	Epoch  int32
	// Active says that this node leads and has committed an entry of its epoch. Before that, a new leader
	// does not know how much of its log is committed.
	Active bool
	// Committed is the offset behind the last committed record, LogEnd that behind the last one here.
	Committed, LogEnd int64
	// Voters and Followers, which have no vote, are by id.
	Voters, Followers []MemberStatus
	// Voting says that this node may vote: it has what it once promised to keep.
	Voting bool
	// AlwaysAlone says that this node is the only voter, and that no other controller has ever taken part.
	AlwaysAlone bool
	// Formed says that this node has formed the cluster since its start, alone or from Config.Addresses. No list of
	// this cluster then has the node with an earlier directory.
	Formed bool
}

// MemberStatus is one controller as the leader sees it; elsewhere LogEnd is -1 for all others.
type MemberStatus struct {
	Member
	LogEnd int64
	// Heard is the time of its last answer, and CaughtUp the last one at which it had all that the leader
	// had; zero when there was none, or another one leads.
	Heard, CaughtUp time.Time
}

// Status is what this controller knows of the quorum now.
func (q *Quorum) Status() Status { return *q.status.Load() }

func (q *Quorum) publishStatus() {
	s := &Status{Leader: q.role.leader, Epoch: q.role.epoch, LogEnd: q.store.log.End(), Voting: q.state.Remembers && q.votes && !q.abstains()}
	s.Active, s.AlwaysAlone, s.Formed = q.role.leading, q.alwaysAlone(), q.founding.formed
	if q.applied > 0 {
		s.Committed = q.store.end(q.applied)
	}
	if old := q.status.Load(); old != nil && old.Leader == s.Leader && old.Epoch == s.Epoch && old.LogEnd == s.LogEnd &&
		old.Committed == s.Committed && old.Voting == s.Voting && s.Leader != q.cfg.Self.ID {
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
				one.Heard, one.CaughtUp = p.heard, p.caughtUp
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
