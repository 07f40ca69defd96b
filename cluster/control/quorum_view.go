package control

import (
	"slices"
	"sync/atomic"

	"kserver/cluster/control/observer"
	"kserver/cluster/control/quorum"
	"kserver/cluster/peer"
	"kserver/protocol"
)

// QuorumView is what this node knows about the metadata quorum, as a member or as an observer.
type QuorumView struct {
	cfg        *Config
	raft       *quorum.Quorum     // nil on a broker-only node
	source     *observer.Source   // serves the metadata log to observers; nil on a broker-only node
	observer   *observer.Observer // nil on a controller, unless it started as a standby
	standingBy atomic.Bool        // a standby has not become a voter yet
}

// observing returns the observer while this node gets the metadata from it, and otherwise nil.
func (q *QuorumView) observing() *observer.Observer {
	if q.raft != nil && !q.standingBy.Load() {
		return nil
	}
	return q.observer
}

// Status returns this node's view of the quorum.
func (q *QuorumView) Status() quorum.Status {
	if q.observing() == nil {
		s := q.raft.Status()
		for _, f := range q.source.Followers() {
			s.Followers = append(s.Followers, quorum.MemberStatus{
				Member: quorum.Member{ID: f.ID, Directory: f.Directory}, LogEnd: f.End, Heard: f.Fetched, CaughtUp: f.CaughtUp,
			})
		}
		return s
	}
	s := q.observer.Status()
	out := quorum.Status{Leader: quorum.NoLeader, Epoch: s.Epoch, Committed: s.Committed, LogEnd: s.Committed}
	if s.Known {
		out.Leader = s.Leader.ID
	}
	return out
}

// activeController finds the controller that leads the quorum.
func (q *QuorumView) activeController() (node peer.Node, here, ok bool) {
	if o := q.observing(); o != nil {
		s := o.Status()
		return s.Leader, false, s.Known
	}
	leader := q.raft.Status().Leader
	if leader == q.cfg.Broker.NodeID {
		return node, true, true
	}
	node, ok = q.voter(leader)
	return node, false, ok
}

// voters returns the voters that this node knows.
func (q *QuorumView) voters() (out []peer.Node) {
	if q.raft != nil {
		for _, v := range q.raft.Status().Voters {
			out = append(out, q.cfg.controllerNode(v.ID, v.Host, v.Port))
		}
		return out
	}
	for _, v := range q.cfg.Broker.Quorum.Voters {
		out = append(out, q.cfg.controllerNode(v.ID, v.Host, v.Port))
	}
	return out
}

// expectedVoters returns the voters or, while none are known, the nodes with which this node would
// form a cluster.
func (q *QuorumView) expectedVoters() []peer.Node {
	voters, settings := q.voters(), &q.cfg.Broker.Quorum
	if len(voters) > 0 || settings.Own.Host == "" {
		return voters
	}
	for i := range settings.Others {
		voters = append(voters, peer.Node{ID: int32(-1 - i)})
	}
	return append(voters, peer.Node{ID: q.cfg.Broker.NodeID})
}

// voter returns the address of the voter with the given id.
func (q *QuorumView) voter(id int32) (peer.Node, bool) {
	all := q.voters()
	if i := slices.IndexFunc(all, func(n peer.Node) bool { return n.ID == id }); i >= 0 {
		return all[i], true
	}
	return peer.Node{}, false
}

// soleVoter reports whether this node is the only voter.
func (q *QuorumView) soleVoter() bool {
	if q.raft == nil {
		return false
	}
	s := q.raft.Status()
	return s.Voting && len(s.Voters) == 1
}

// isMember reports whether a node is a quorum member, voting or not.
func (q *QuorumView) isMember(id int32) bool {
	s := q.raft.Status()
	return slices.ContainsFunc(slices.Concat(s.Voters, s.Followers), func(m quorum.MemberStatus) bool { return m.ID == id })
}

// leadership returns the quorum leader and epoch that this controller reports to observers.
func (q *QuorumView) leadership() observer.Leadership {
	if q.observing() != nil {
		s := q.Status()
		return observer.Leadership{Leader: s.Leader, Epoch: s.Epoch}
	}
	s := q.raft.Status()
	if s.Active && q.mayBeReplaced(&s) { // the brokers must look for its successor before that fences them
		return observer.Leadership{Leader: quorum.NoLeader, Epoch: s.Epoch}
	}
	return observer.Leadership{Leader: s.Leader, Here: s.Active, Epoch: s.Epoch}
}

// mayBeReplaced reports whether this leader's quorum has been blocked, as by a hung disk, for so long that the other
// voters elect another leader. It would not learn of that.
func (q *QuorumView) mayBeReplaced(s *quorum.Status) bool {
	return len(s.Voters) > 2 && slices.ContainsFunc(s.Voters, func(v quorum.MemberStatus) bool {
		return v.ID == s.Leader && q.cfg.Clock.Now().Sub(v.Heard) > q.cfg.Broker.Quorum.ElectionTimeout
	})
}

// generation returns the generation of this controller's log, and the epoch in which it began.
func (q *QuorumView) generation() (_ protocol.Generation, firstEpoch int32) {
	s := q.raft.Status()
	return generationOf(s), s.Recovery.Epoch
}

// retire is handOver before a shutdown: this node does not become the leader again.
func (q *QuorumView) retire(done func()) {
	if q.raft == nil {
		done()
		return
	}
	q.raft.Retire(done)
}

// handOver transfers the quorum leadership to another voter, if this node has it, and then calls done.
func (q *QuorumView) handOver(done func()) {
	if q.raft == nil {
		done()
		return
	}
	q.raft.HandOver(done)
}

// start starts the source of committed metadata: the observer if there is one, and otherwise the quorum.
func (q *QuorumView) start() {
	if q.observer != nil {
		q.observer.Start()
		return
	}
	q.raft.Start()
}

// close calls done when neither the observer nor the quorum uses the log any more.
func (q *QuorumView) close(done func()) {
	switch {
	case q.observer == nil:
		q.raft.Close(done)
	case q.raft == nil:
		q.observer.Close(done)
	default:
		q.observer.Close(func() { q.raft.Close(done) })
	}
}
