package quorum

import (
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// Change is a change of one controller. There is one at a time.
type Change struct {
	Kind ChangeKind
	// Member is the controller as it is to be. RemoveVoter and Forget need its ID and Directory only.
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
	// Follow has a controller get the metadata log, without a vote.
	Follow ChangeKind = iota
	// AddVoter gives a vote to a follower that has caught up.
	AddVoter
	// RemoveVoter takes the vote of a controller, which may go on as a follower.
	RemoveVoter
	// Update tells where a controller is reached now, and which directory it has.
	Update
	// Forget ends the part of a follower.
	Forget
)

// Why a change is refused.
var (
	// ErrChanging says that another change is under way.
	ErrChanging = errors.New("another change of the controllers is under way")
	// ErrLagging says that the new voter does not follow the log yet, or is behind.
	ErrLagging = errors.New("the controller does not run, or has not caught up with the metadata")
	// ErrNoMajority says that the voters after the change could not commit anything.
	ErrNoMajority = errors.New("less than a majority of the controllers would be left that answer")
	// ErrIsVoter says that a new voter has its vote already, or another node with its id has it.
	ErrIsVoter = errors.New("a controller with this id votes already")
	// ErrNoVoter says that there is no such voter.
	ErrNoVoter = errors.New("no controller with this id and directory votes")
	// ErrLastVoter says that the cluster would be left without a voter.
	ErrLastVoter = errors.New("it is the only controller that votes")
	// ErrTooMany says that there are maxMembers controllers.
	ErrTooMany = fmt.Errorf("a cluster has at most %d controllers", maxMembers)
)

// Change has one controller added, removed or changed. It takes the place of one record in the log,
// refused or not, so that whoever plans the metadata knows the offsets of what follows; epoch and offset
// are checked as by Propose. done is called once, on the executor: refused is the reason why nothing was
// changed, err as for Propose.
func (q *Quorum) Change(c Change, epoch int32, offset int64, done func(refused, err error)) {
	p := &proposal{epoch: epoch, base: offset, end: offset + 1, change: &c}
	p.done = func(err error) { done(p.refused, err) }
	q.enqueue(p)
}

// proposeChange gives raft the change of a proposal whose entry is the next one, or an empty entry.
func (q *Quorum) proposeChange(p *proposal, next uint64) error {
	change, err := q.planChange(*p.change)
	if err != nil {
		p.refused = err
		return q.node.Propose(nil)
	}
	q.changing = next
	return q.node.ProposeConfChange(change)
}

// planChange returns the change that raft is to make. Its context is the list of all members afterwards.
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
	if m.Votes != votes && !q.majorityAnswers(list) {
		return nil, ErrNoMajority
	}
	return &pb.ConfChangeV2{
		Changes: []*pb.ConfChangeSingle{{Type: kind.Enum(), NodeId: new(raftID(m.ID))}},
		Context: encodeMembers(list),
	}, nil
}

// confVoters counts those who vote.
func confVoters(list []Member) (n int) {
	for _, m := range list {
		if m.Votes {
			n++
		}
	}
	return n
}

// changeMembers puts a committed change in force. One that was in the list this controller began with is
// known already.
func (q *Quorum) changeMembers(e *pb.Entry) error {
	if e.GetIndex() <= q.state.Since {
		return nil
	}
	fail := func(err error) error {
		return fmt.Errorf("quorum: change of the controllers in entry %d: %w", e.GetIndex(), err)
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
		return fail(errors.New("no voter is left"))
	}
	at := position(list, q.cfg.Self.ID)
	leads := q.role.leader == q.cfg.Self.ID
	if leads && (at < 0 || !list[at].Votes) {
		q.transfer(q.cfg.Self.ID) // or the others would wait for a sign of this one first
	}
	q.reconfigure(list)
	before, solitary := q.state.Members, q.solitary()
	q.setMembers(list)
	q.state.Applied = e.GetIndex()
	q.logMembers("the controllers have changed")
	if err := q.state.write(q.cfg.FS, q.cfg.StatePath); err != nil {
		return err
	}
	if solitary && !q.solitary() {
		q.startTiming()
	}
	q.publishStatus()
	q.cfg.Changed()
	if leads {
		for _, m := range list {
			if position(before, m.ID) < 0 { // it waits for that
				q.cfg.Send(m, q.membership())
			}
		}
	}
	return nil
}

// reconfigure brings raft from the present members to a list. That is one step, except on a controller with a
// new disk: it replays the changes on top of the voters in its configuration, which need not be the first ones.
func (q *Quorum) reconfigure(list []Member) {
	apply := func(kind pb.ConfChangeType, id int32) {
		q.node.ApplyConfChange(&pb.ConfChangeV2{Changes: []*pb.ConfChangeSingle{{Type: kind.Enum(), NodeId: new(raftID(id))}}})
	}
	before := q.state.Members
	for _, m := range list { // first, because raft always needs a voter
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
