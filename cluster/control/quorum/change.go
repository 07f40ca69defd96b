package quorum

import (
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// Change is a membership change of one controller. Only one runs at a time.
type Change struct {
	Kind ChangeKind
	// Member describes the controller after the change. RemoveVoter and Forget use only its ID and Directory.
	Member Member
}

// ChangeKind says what a Change does.
type ChangeKind uint8

// The kinds of changes:
//
//	unknown --Follow--> follower --AddVoter--> voter
//	   ^                 |    ^                  |
//	   +-----Forget------+    +---RemoveVoter----+
const (
	// Follow adds a controller as a follower, which replicates the metadata log but does not vote.
	Follow ChangeKind = iota
	// AddVoter promotes a follower that has caught up to voter.
	AddVoter
	// RemoveVoter demotes a voter to follower.
	RemoveVoter
	// Update records a controller's new address or directory id.
	Update
	// Forget removes a follower from the members.
	Forget
)

// Reasons for rejecting a Change.
var (
	// ErrChanging means that another change is in progress.
	ErrChanging = errors.New("another quorum change is in progress")
	// ErrLagging means that the new voter is not a follower yet, or has not caught up.
	ErrLagging = errors.New("the controller is not running, or has not caught up with the metadata log")
	// ErrNoMajority means that no majority of the voters would be reachable after the change.
	ErrNoMajority = errors.New("a majority of the voters would not be reachable after the change")
	// ErrIsVoter means that a voter with this id already exists.
	ErrIsVoter = errors.New("a controller with this id is already a voter")
	// ErrNoVoter means that there is no such voter.
	ErrNoVoter = errors.New("no voter has this id and directory id")
	// ErrLastVoter means that the change would remove the only voter.
	ErrLastVoter = errors.New("the controller is the only voter")
	// ErrTooMany means that the cluster already has maxMembers controllers.
	ErrTooMany = fmt.Errorf("a cluster has at most %d controllers", maxMembers)
)

// Change adds, removes or updates one controller. It uses exactly one offset in the log, even if it is
// rejected, so that the controller can predict the offsets of later records. epoch and offset are
// checked as in Propose. done is called once, on the executor: refused is the reason if the change was
// rejected, and err is as in Propose.
func (q *Quorum) Change(c Change, epoch int32, offset int64, done func(refused, err error)) {
	p := &proposal{epoch: epoch, base: offset, end: offset + 1, change: &c}
	p.done = func(err error) { done(p.refused, err) }
	q.enqueue(p)
}

// proposeChange proposes the membership change of p as entry next. If the change is rejected, it
// proposes an empty entry instead.
func (q *Quorum) proposeChange(p *proposal, next uint64) error {
	change, err := q.planChange(*p.change)
	if err != nil {
		p.refused = err
		return q.node.Propose(nil)
	}
	q.changing = next
	return q.node.ProposeConfChange(change)
}

// planChange validates c and converts it to a Raft configuration change, whose context is the full
// member list after the change.
func (q *Quorum) planChange(c Change) (*pb.ConfChangeV2, error) {
	if q.changing > q.applied {
		return nil, ErrChanging
	}
	list := slices.Clone(q.state.Members)
	if at := position(list, q.cfg.Self.ID); at >= 0 {
		list[at] = q.self()
	}
	at := position(list, c.Member.ID)
	votes := at >= 0 && list[at].Votes
	sameDirectory := at >= 0 && (list[at].Directory.IsZero() || list[at].Directory == c.Member.Directory)
	kind := pb.ConfChangeUpdateNode
	m := c.Member
	switch m.Votes = votes; c.Kind {
	case Follow:
		if at < 0 {
			kind = pb.ConfChangeAddLearnerNode
		}
	case AddVoter:
		if votes {
			return nil, ErrIsVoter
		}
		if at < 0 || !sameDirectory || !q.caughtUpNow(m.ID) {
			return nil, ErrLagging
		}
		kind, m.Votes = pb.ConfChangeAddNode, true
	case RemoveVoter:
		if !votes || !sameDirectory {
			return nil, ErrNoVoter
		}
		if confVoters(list) == 1 {
			return nil, ErrLastVoter
		}
		kind = pb.ConfChangeAddLearnerNode
		m = list[at]
		m.Votes = false
	case Update:
		if at < 0 {
			return nil, ErrNoVoter
		}
	case Forget:
		if at < 0 || votes {
			return nil, ErrNoVoter
		}
		kind = pb.ConfChangeRemoveNode
	}
	switch {
	case at < 0 && len(list) == maxMembers:
		return nil, ErrTooMany
	case at < 0:
		list = append(list, m)
	case kind == pb.ConfChangeRemoveNode:
		list = slices.Delete(list, at, at+1)
	default:
		list[at] = m
	}
	if m.Votes != votes && !q.majorityReachable(list) {
		return nil, ErrNoMajority
	}
	return &pb.ConfChangeV2{
		Changes: []*pb.ConfChangeSingle{{Type: kind.Enum(), NodeId: new(raftID(m.ID))}},
		Context: encodeMembers(list),
	}, nil
}

// confVoters counts the voters in list.
func confVoters(list []Member) (n int) {
	for _, m := range list {
		if m.Votes {
			n++
		}
	}
	return n
}

// changeMembers applies a committed membership change. It skips changes that were already part of the
// member list this controller started with.
func (q *Quorum) changeMembers(e *pb.Entry) error {
	if e.GetIndex() <= q.state.Since {
		return nil
	}
	fail := func(err error) error {
		return fmt.Errorf("quorum: membership change in entry %d: %w", e.GetIndex(), err)
	}
	var change pb.ConfChangeV2
	if err := proto.Unmarshal(e.Data, &change); err != nil {
		return fail(err)
	}
	list, err := decodeMembers(change.Context)
	if err != nil {
		return fail(err)
	}
	if confVoters(list) == 0 {
		return fail(errors.New("the change leaves no voter"))
	}
	at := position(list, q.cfg.Self.ID)
	leads := q.role.leader == q.cfg.Self.ID
	if leads && (at < 0 || !list[at].Votes) {
		q.transfer(q.cfg.Self.ID) // otherwise the other voters would wait for an election timeout
	}
	q.reconfigure(list)
	before, solitary := q.state.Members, q.isOnlyMember()
	q.setMembers(list)
	q.state.Applied = e.GetIndex()
	q.logMembers("quorum membership changed")
	if err := q.state.write(q.cfg.FS, q.cfg.StatePath); err != nil {
		return err
	}
	if solitary && !q.isOnlyMember() {
		q.startTiming()
	}
	q.publishStatus()
	q.cfg.Changed()
	if leads {
		for _, m := range list {
			if position(before, m.ID) < 0 { // a new member is waiting for the list
				q.cfg.Send(m, q.membership())
			}
		}
	}
	return nil
}

// reconfigure changes Raft's configuration from the current members to list. This normally takes a
// single step. A controller with a new disk may need more, because it replays the changes on top of
// its configured voters, which may differ from the cluster's initial voters.
func (q *Quorum) reconfigure(list []Member) {
	apply := func(kind pb.ConfChangeType, id int32) {
		q.node.ApplyConfChange(&pb.ConfChangeV2{Changes: []*pb.ConfChangeSingle{{Type: kind.Enum(), NodeId: new(raftID(id))}}})
	}
	before := q.state.Members
	for _, m := range list { // add voters first, because Raft always needs at least one
		if at := position(before, m.ID); m.Votes && (at < 0 || !before[at].Votes) {
			apply(pb.ConfChangeAddNode, m.ID)
		}
	}
	for _, m := range list {
		if at := position(before, m.ID); !m.Votes && (at < 0 || before[at].Votes) {
			apply(pb.ConfChangeAddLearnerNode, m.ID)
		}
	}
	for _, m := range before {
		if position(list, m.ID) < 0 {
			apply(pb.ConfChangeRemoveNode, m.ID)
		}
	}
}
