package quorum

import (
	"encoding/json"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"kserver/cluster/metadata"
)

// Member is a controller of the cluster: one that votes, or one that only follows the metadata log.
type Member struct {
	ID int32 `json:"id"`
	// Directory is the id of the log directory that holds its metadata log, zero while nobody knows.
	Directory metadata.UUID `json:"directory"`
	// Host and Port are where other nodes reach the controller.
	Host  string `json:"host"`
	Port  int32  `json:"port"`
	Votes bool   `json:"votes,omitempty"`
}

// maxMembers bounds the controllers of a cluster: a change of them lists all, and has to fit into
// membershipBytes.
const maxMembers = 32

// decodeMembers reads the list that encodeMembers wrote.
func decodeMembers(b []byte) (list []Member, err error) {
	if err := json.Unmarshal(b, &list); err != nil {
		return nil, fmt.Errorf("quorum: list of the controllers: %w", err)
	}
	return list, nil
}

func encodeMembers(list []Member) []byte {
	b, err := json.Marshal(list)
	if err != nil {
		panic(err) // plain values
	}
	return b
}

// position is that of a node in a list of members, -1 when it is not there.
func position(list []Member, id int32) int {
	return slices.IndexFunc(list, func(m Member) bool { return m.ID == id })
}

// confState is the list as the raft library has it.
func confState(list []Member) *pb.ConfState {
	c := &pb.ConfState{}
	for _, m := range list {
		if m.Votes {
			c.Voters = append(c.Voters, raftID(m.ID))
		} else {
			c.Learners = append(c.Learners, raftID(m.ID))
		}
	}
	slices.Sort(c.Voters)
	slices.Sort(c.Learners)
	return c
}

// setMembers takes note of who takes part.
func (q *Quorum) setMembers(list []Member) {
	q.state.Members = list
	q.voters, q.followers, q.votes = q.voters[:0], q.followers[:0], false
	for _, m := range list {
		switch {
		case m.ID == q.cfg.Self.ID:
			q.votes = m.Votes
		case m.Votes:
			q.voters = append(q.voters, m.ID)
		default:
			q.followers = append(q.followers, m.ID)
		}
	}
	slices.Sort(q.voters)
	slices.Sort(q.followers)
}

// logMembers says who the controllers are.
func (q *Quorum) logMembers(what string) {
	voters, followers := []int32{}, []int32{}
	for _, m := range q.state.Members {
		if m.Votes {
			voters = append(voters, m.ID)
		} else {
			followers = append(followers, m.ID)
		}
	}
	q.cfg.Logger.Info(what, "voters", voters, "followers", followers)
}

// takesPart reports whether this controller is one of those that it knows of.
func (q *Quorum) takesPart() bool { return position(q.state.Members, q.cfg.Self.ID) >= 0 }

// alone reports whether this voter is the only one.
func (q *Quorum) alone() bool { return q.votes && len(q.voters) == 0 }

// solitary reports whether no other controller takes part, with or without a vote.
func (q *Quorum) solitary() bool { return q.alone() && len(q.followers) == 0 }

// alwaysAlone reports whether no other controller has ever taken part.
func (q *Quorum) alwaysAlone() bool { return q.solitary() && !q.changed() }

// sameVoters reports whether the same nodes vote in two lists.
func sameVoters(a, b []Member) bool { return slices.Equal(confState(a).Voters, confState(b).Voters) }

// configured gives a member the address that the configuration has for it: who names the voters there
// changes their addresses there.
func (q *Quorum) configured(m Member) Member {
	if at := position(q.cfg.Voters, m.ID); at >= 0 && !(q.cfg.InitialVoters && q.changed()) {
		m.Host, m.Port = q.cfg.Voters[at].Host, q.cfg.Voters[at].Port
	}
	return m
}

// member finds where a controller is reached.
func (q *Quorum) member(id int32) Member {
	if at := position(q.state.Members, id); at >= 0 {
		return q.configured(q.state.Members[at])
	}
	return Member{ID: id}
}

// self is this controller as the others should know it.
func (q *Quorum) self() Member {
	own := q.configured(q.cfg.Self)
	own.Votes = q.votes
	return own
}

// changed reports whether the log has a list of the controllers. Before their first change the
// configuration says who they are.
func (q *Quorum) changed() bool { return max(q.state.Applied, q.state.Since) > 0 }

// recordsMembers reports whether the log, and not the configuration, is to have the addresses of the controllers.
func (q *Quorum) recordsMembers() bool { return q.changed() || q.isFounder() || q.cfg.InitialVoters }

// outdated reports whether the others know this controller by another address or directory.
func (q *Quorum) outdated() bool {
	at := position(q.state.Members, q.cfg.Self.ID)
	return q.recordsMembers() && at >= 0 && q.state.Members[at] != q.self()
}
