package quorum

import (
	"encoding/json"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"kserver/cluster/metadata"
)

// Member is a controller of the cluster: a voter, or a follower that replicates the log without voting.
type Member struct {
	ID int32 `json:"id"`
	// Directory is the id of the log directory that holds the controller's metadata log, or zero if unknown.
	Directory metadata.UUID `json:"directory"`
	// Host and Port are where other nodes reach the controller.
	Host  string `json:"host"`
	Port  int32  `json:"port"`
	Votes bool   `json:"votes,omitempty"`
}

// maxMembers limits the number of controllers, because a membership change lists them all and must fit
// in membershipBytes.
const maxMembers = 32

// decodeMembers reads the list that encodeMembers wrote.
func decodeMembers(b []byte) (list []Member, err error) {
	if err := json.Unmarshal(b, &list); err != nil {
		return nil, fmt.Errorf("quorum: member list: %w", err)
	}
	return list, nil
}

func encodeMembers(list []Member) []byte {
	b, err := json.Marshal(list)
	if err != nil {
		panic(err) // plain values always encode
	}
	return b
}

// position returns the index of a node in list, or -1.
func position(list []Member, id int32) int {
	return slices.IndexFunc(list, func(m Member) bool { return m.ID == id })
}

// confState converts list to the Raft library's form.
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

// setMembers sets the member list and the fields derived from it.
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

// logMembers logs the voters and followers.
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

// isMember reports whether this controller is in its own member list.
func (q *Quorum) isMember() bool { return position(q.state.Members, q.cfg.Self.ID) >= 0 }

// isOnlyVoter reports whether this voter is the only one.
func (q *Quorum) isOnlyVoter() bool { return q.votes && len(q.voters) == 0 }

// isOnlyMember reports whether this controller is the only member, counting followers too.
func (q *Quorum) isOnlyMember() bool { return q.isOnlyVoter() && len(q.followers) == 0 }

// alwaysAlone reports whether this controller has always been the only member.
func (q *Quorum) alwaysAlone() bool { return q.isOnlyMember() && !q.changed() }

// sameVoters reports whether two lists have the same voters.
func sameVoters(a, b []Member) bool { return slices.Equal(confState(a).Voters, confState(b).Voters) }

// configured returns m with its address from Config.Voters, if that setting applies. An operator who
// lists the voters in the configuration is expected to update their addresses there too.
func (q *Quorum) configured(m Member) Member {
	if at := position(q.cfg.Voters, m.ID); at >= 0 && !(q.cfg.InitialVoters && q.changed()) {
		m.Host, m.Port = q.cfg.Voters[at].Host, q.cfg.Voters[at].Port
	}
	return m
}

// member returns a controller with its current address.
func (q *Quorum) member(id int32) Member {
	if at := position(q.state.Members, id); at >= 0 {
		return q.configured(q.state.Members[at])
	}
	return Member{ID: id}
}

// self returns this controller as it advertises itself to the others.
func (q *Quorum) self() Member {
	own := q.configured(q.cfg.Self)
	own.Votes = q.votes
	return own
}

// changed reports whether the log contains a member list. Before the first membership change, the
// members come from the configuration.
func (q *Quorum) changed() bool { return max(q.state.Applied, q.state.Since) > 0 }

// recordsMembers reports whether the controllers' addresses are kept in the log instead of the
// configuration.
func (q *Quorum) recordsMembers() bool { return q.changed() || q.isFounder() || q.cfg.InitialVoters }

// outdated reports whether the member list has an old address or directory for this controller.
func (q *Quorum) outdated() bool {
	at := position(q.state.Members, q.cfg.Self.ID)
	return q.recordsMembers() && at >= 0 && q.state.Members[at] != q.self()
}
