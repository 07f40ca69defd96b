package quorum

import (
	"maps"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"kserver/cluster/metadata"
)

// joining is the state of a voter that may not vote yet, because the cluster is new or its disk is new
// or outdated.
type joining struct {
	empty  map[int32]bool // voters that reported an empty log
	target uint64         // commit index at first contact with the leader
	forgot uint64         // the term whose leader relies on entries that this log has lost
}

// wasMultiNode reports whether a log without a state file may belong to a quorum of several nodes. If
// so, the stored vote has been lost. A single node with both roles writes no state file, and stays
// leader whatever its configuration says now. The log shows this case: the node is the only registered
// broker, or the only controller in the snapshot.
func (q *Quorum) wasMultiNode() (bool, error) {
	if len(q.cfg.Voters)+len(q.cfg.Addresses) == 1 {
		return false, nil
	}
	n := q.saved.newest
	if n != nil && len(n.Members) > 1 {
		return true, nil
	}
	self, others := n != nil, false
	err := q.store.batches(q.store.base+1, q.store.last(), func(c metadata.Committed) {
		for _, r := range c.Records {
			if b, ok := r.(*metadata.RegisterBrokerRecord); ok {
				self, others = self || b.ID == q.cfg.Self.ID, others || b.ID != q.cfg.Self.ID
			}
		}
	})
	return others || !self, err
}

// registersOtherBroker reports whether a batch registers another node as a broker.
func (q *Quorum) registersOtherBroker(c metadata.Committed) bool {
	return slices.ContainsFunc(c.Records, func(r metadata.Record) bool {
		b, ok := r.(*metadata.RegisterBrokerRecord)
		return ok && b.ID != q.cfg.Self.ID
	})
}

// recordMultiNode makes a sole controller write its state file when another broker registers, or at once if it is
// dedicated. Without the file, wasMultiNode would conclude that the controller has lost its vote.
func (q *Quorum) recordMultiNode(c metadata.Committed) {
	if q.hasStateFile || !q.isOnlyMember() || !q.cfg.Dedicated && !q.registersOtherBroker(c) {
		return
	}
	err := q.state.write(q.cfg.FS, q.cfg.StatePath)
	if q.hasStateFile = err == nil; err != nil { // the next start tries again
		q.cfg.Logger.Warn("cannot write the quorum state file of the only controller", "err", err)
	}
}

// empty reports whether this node has neither metadata nor partitions, and is not known to have had metadata.
func (q *Quorum) empty() bool { return q.store.last() == 0 && !q.cfg.Partitions && !q.state.Lost }

// mayCommit reports whether the commit index in a heartbeat from the leader of term applies to this
// log. The leader relies on the entries that this voter acknowledged, which an outdated disk may lack.
// The logs are known to match if an append from that leader has matched since startup, or if the last
// entry has that term.
func (q *Quorum) mayCommit(index, term uint64) bool {
	last := q.store.last()
	return index <= q.applied || index <= last && (term < q.state.Term || q.matchedIn == term || q.hasEntry(last, term))
}

// forgot stops this voter from voting until it has caught up. It is called when the voter's disk turns
// out to have been replaced by an older copy.
func (q *Quorum) forgot(term uint64) {
	if !q.state.Remembers {
		return
	}
	q.cfg.Logger.Warn("the metadata log lacks entries that this controller has acknowledged: not voting until it has caught up")
	q.state.Remembers, q.joining = false, joining{forgot: term}
	if err := q.writeState(); err != nil {
		q.fail(err)
		return
	}
	q.after(0)
}

// join asks the other controllers for the member list, and sends them this controller's address.
func (q *Quorum) join() {
	self := q.self()
	self.Votes = self.Votes || q.cfg.AutoJoin && q.isMember() // the desired role
	m := Message{
		From: q.cfg.Self.ID, Empty: q.empty(), Ask: true, Sender: self, Claim: q.claim(),
		Forgot: !q.state.Remembers && (q.store.last() == 0 || q.joining.forgot == q.state.Term),
	}
	for _, id := range q.voters {
		q.cfg.Send(q.member(id), m)
	}
	if q.isMember() && (q.isFounder() || !q.assumesVoters()) {
		return
	}
	for _, to := range slices.Concat(q.cfg.Voters, q.cfg.Addresses) {
		if to.ID != q.cfg.Self.ID && !slices.Contains(q.voters, to.ID) {
			q.cfg.Send(to, m)
		}
	}
}

// assumesVoters reports whether this controller knows the voters only from its configuration, which
// may be out of date.
func (q *Quorum) assumesVoters() bool { return q.isMember() && !q.changed() && !q.state.Remembers }

// resendMembers sends the member list to each controller in ids that does not respond. A controller
// that has lost its disk may know none of the current members, or may believe that it is the only
// member.
func (q *Quorum) resendMembers(ids []int32) {
	if !q.changed() || !q.isMember() {
		return
	}
	for _, id := range ids {
		if !q.isReachable(id) {
			q.cfg.Send(q.member(id), q.membership())
		}
	}
}

// handleJoin handles a join message. It replies with the member list. A leader also adds a new sender as a
// follower, records a changed address, or promotes a follower that wants to vote.
func (q *Quorum) handleJoin(m Message) {
	leads, at := q.role.leading, position(q.state.Members, m.From)
	if q.isDuplicateID(m) {
		q.impostors.add(m.Sender, q.cfg.Clock.Now(), 2*q.cfg.LeaderTimeout)
		if leads {
			return
		}
	}
	to := q.member(m.From)
	if m.Sender.Host != "" {
		to = m.Sender
	}
	q.cfg.Send(to, q.membership())
	q.resignForLostEntries(m)
	wantsVote := m.Sender.Votes
	m.Sender.Votes = at >= 0 && q.state.Members[at].Votes
	if leads && at >= 0 {
		// The sender is waiting for the commit index. Raft sends it to an up-to-date follower only
		// after this call.
		q.node.ReportUnreachable(raftID(m.From))
	}
	// A voter that does not know that it is a voter accepts only a member list that is in the log.
	unaware := m.Sender.Votes && !wantsVote
	switch {
	case !leads:
	case at < 0 || (q.recordsMembers() || unaware) && q.state.Members[at] != m.Sender:
		q.suggest(Change{Follow, m.Sender})
	case wantsVote && !m.Sender.Votes && q.caughtUpNow(m.From):
		q.suggest(Change{AddVoter, m.Sender})
	}
}

// impostors holds the controllers that recently tried to join with the id of another running controller.
type impostors struct {
	mu sync.Mutex
	at map[Member]time.Time // time of the last attempt
}

func (i *impostors) add(m Member, now time.Time, lifetime time.Duration) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.at == nil {
		i.at = map[Member]time.Time{}
	}
	maps.DeleteFunc(i.at, func(_ Member, at time.Time) bool { return now.Sub(at) >= lifetime })
	if len(i.at) < maxMembers {
		i.at[m] = now
	}
}

// IsImpostor reports whether sender was recently found to use the id of another running controller. It
// may be called from any goroutine.
func (q *Quorum) IsImpostor(sender Member) bool {
	if sender.ID == q.cfg.Self.ID {
		return true
	}
	q.impostors.mu.Lock()
	defer q.impostors.mu.Unlock()
	at, found := q.impostors.at[sender]
	return found && q.cfg.Clock.Now().Sub(at) < 2*q.cfg.LeaderTimeout
}

// membership returns a message with the member list.
func (q *Quorum) membership() Message {
	m := Message{From: q.cfg.Self.ID, Empty: q.empty(), Claim: q.claim(), Members: q.state.Members}
	if q.role.leading {
		m.Index = max(q.state.Applied, q.state.Since)
	}
	return m
}

// adoptMembers adopts a leader's member list if this controller has been added to the list, or was
// removed while it was unreachable. Until this controller is in the list, it uses the list only to
// know which nodes to contact.
func (q *Quorum) adoptMembers(m Message) {
	in := position(m.Members, q.cfg.Self.ID) >= 0
	others := slices.DeleteFunc(slices.Clone(m.Members), func(o Member) bool { return o.ID == q.cfg.Self.ID })
	switch part := q.isMember(); {
	case m.Empty: // the sender's list comes only from its configuration
		return
	case part && !in && q.empty() && !q.changed():
		q.cfg.Logger.Warn("the cluster's voters differ from this node's configuration: joining as a non-voter", "told_by", m.From)
		q.setMembers(others)
		return
	case !part && (!in || m.Index == 0), q.assumesVoters() && m.Index == 0 && !sameVoters(m.Members, q.state.Members):
		q.setMembers(others)
		return
	case !part && m.Index < max(q.state.Applied, q.state.Since): // from a deposed leader
		return
	case !part, q.assumesVoters() && in && m.Index > 0:
		q.cfg.Logger.Info("found the other controllers", "leader", m.From, "controllers", len(m.Members))
	case part && !in && m.Index > max(q.state.Applied, q.state.Since):
		q.cfg.Logger.Info("this controller was removed from the quorum: asking to join again")
	default:
		return
	}
	q.setMembers(m.Members)
	q.state.Since = m.Index
	err := q.state.write(q.cfg.FS, q.cfg.StatePath)
	if err == nil {
		err = q.newNode(q.applied)
	}
	if err != nil {
		q.fail(err)
	}
}

// recordEmptyVoter records that another voter is empty. If all voters are empty, they form a new cluster.
func (q *Quorum) recordEmptyVoter(node int32) {
	if q.joining.empty == nil {
		q.joining.empty = map[int32]bool{}
	}
	q.joining.empty[node] = true
	for _, id := range q.voters {
		if !q.joining.empty[id] {
			return
		}
	}
	if q.empty() {
		q.logMembers("forming a new cluster")
		q.forming.formed = q.isFounder()
		q.becomeMember()
	}
}

// caughtUp lets a joining voter vote once it has all entries that were committed when it first reached
// the leader. It also waits for an entry of the current term, because until then a new leader's commit
// index may be too low.
func (q *Quorum) caughtUp(m *pb.Message) {
	if q.state.Remembers || q.failed || m.GetType() != pb.MsgApp && m.GetType() != pb.MsgHeartbeat {
		return
	}
	if q.joining.target == 0 && m.GetType() == pb.MsgApp { // a heartbeat's commit index is capped
		q.joining.target = max(m.GetCommit(), 1)
	}
	if q.joining.target > 0 && q.applied >= q.joining.target && q.appliedInTerm() {
		q.cfg.Logger.Info("controller has caught up and can vote", "leader", nodeID(m.GetFrom()))
		q.becomeMember()
	}
}

// becomeMember allows this voter to vote in all later terms. The current term is excluded, because the
// voter may already have voted in it.
func (q *Quorum) becomeMember() {
	q.state.Remembers, q.state.Lost, q.state.JoinedIn = true, false, q.state.Term
	if err := q.writeState(); err != nil {
		q.fail(err)
		return
	}
	q.after(q.electionDelay())
	if q.store.last() > 0 {
		q.after(q.cfg.LeaderTimeout)
	}
	q.publishStatus()
}

// mayVote reports whether this voter can safely vote in term.
func (q *Quorum) mayVote(term uint64) bool {
	return q.state.Remembers && term > q.state.JoinedIn && !q.abstains()
}

// abstainTimeouts is how long, in units of Config.LeaderTimeout, a voter with a truncated log abstains
// from elections. The other voters need two timeouts to elect a leader, unless the vote is split. Each
// election that they start restarts the period.
const abstainTimeouts = 5

// abstain keeps a voter whose log was truncated by recovery out of elections for a while. Its vote
// could elect a leader that lacks a committed entry which this voter has lost.
func (q *Quorum) abstain() {
	wait := q.prolongAbstention()
	q.cfg.Logger.Warn("recovery truncated the metadata log: not voting until this controller has caught up or a timeout expires", "wait", wait)
}

// prolongAbstention restarts the abstention period and returns its length.
func (q *Quorum) prolongAbstention() time.Duration {
	wait := abstainTimeouts * q.cfg.LeaderTimeout
	q.abstainsUntil = q.cfg.Clock.Now().Add(wait)
	return wait
}

// abstains reports whether the abstention period is running. It ends early when the voter has caught
// up with a leader.
func (q *Quorum) abstains() bool { return !q.current && q.cfg.Clock.Now().Before(q.abstainsUntil) }

// resignForLostEntries resigns the leadership if a voter has lost entries that it acknowledged. A Raft leader
// never lowers a follower's match index, so only a new leader can send those entries again.
func (q *Quorum) resignForLostEntries(m Message) {
	if !m.Forgot || q.role.leader != q.cfg.Self.ID {
		return
	}
	if p, ok := q.node.Status().Progress[raftID(m.From)]; !ok || p.Match == 0 {
		return
	}
	q.cfg.Logger.Warn("a voter has lost its disk: starting a new leader epoch so that it can catch up", "node", m.From)
	intact := 1
	for _, id := range q.voters {
		if id != m.From && q.isReachable(id) {
			intact++
		}
	}
	if 2*intact <= len(q.voters)+1 { // checkMajority would not notice, because the sender answers heartbeats
		q.campaignAgain()
	} else {
		q.resign(m.From)
	}
}
