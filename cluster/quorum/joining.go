package quorum

import (
	"maps"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"kserver/cluster/metadata"
)

// joining is a voter without a memory: at the first start of a cluster, or with a new disk, or an older one.
type joining struct {
	empty  map[int32]bool // voters that said that they have nothing either
	target uint64         // the entry that was committed when the leader was met first
	forgot uint64         // the term whose leader counts on entries that are not here
}

// hadCompany reports whether a log without a state file may be that of a quorum of several. Then the vote
// was lost. A combined node that is alone writes no such file, and leads on, whatever the configuration
// says now. Its log shows that: it is the only broker there, or the only controller of a snapshot.
func (q *Quorum) hadCompany() (bool, error) {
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

// registersAnother reports whether a batch registers another node as a broker.
func (q *Quorum) registersAnother(c metadata.Committed) bool {
	return slices.ContainsFunc(c.Records, func(r metadata.Record) bool {
		b, ok := r.(*metadata.RegisterBrokerRecord)
		return ok && b.ID != q.cfg.Self.ID
	})
}

// noteCompany makes a sole controller write its state when it gets its first broker, or at once if it is
// dedicated. Without the file, hadCompany would take its log for that of a controller that lost its vote.
func (q *Quorum) noteCompany(c metadata.Committed) {
	if q.hasStateFile || !q.solitary() || !q.cfg.Dedicated && !q.registersAnother(c) {
		return
	}
	err := q.state.write(q.cfg.FS, q.cfg.StatePath)
	if q.hasStateFile = err == nil; err != nil { // the next start tries again
		q.cfg.Logger.Warn("cannot record that this controller is the only one", "err", err)
	}
}

// empty reports whether this node has nothing of a cluster.
func (q *Quorum) empty() bool { return q.store.last() == 0 && !q.cfg.Partitions }

// mayCommit reports whether the commit index in a heartbeat of a term's leader applies to this log.
// The leader relies on what this voter has confirmed, which an older disk may not hold. The logs are
// known to match if an append of that leader has fitted since the start, or the last entry is its own.
func (q *Quorum) mayCommit(index, term uint64) bool {
	last := q.store.last()
	return index <= q.applied || index <= last && (term < q.state.Term || q.matchedIn == term || q.hasEntry(last, term))
}

// forgot takes the vote from a voter whose disk was replaced by an older one, until it has caught up.
func (q *Quorum) forgot(term uint64) {
	if !q.state.Remembers {
		return
	}
	q.cfg.Logger.Warn("the metadata here is older than what this controller has confirmed: it does not vote until it has caught up")
	q.state.Remembers, q.joining = false, joining{forgot: term}
	if err := q.writeState(); err != nil {
		q.fail(err)
		return
	}
	q.after(0)
}

// join asks the others whether there is a cluster, and tells them where this controller is.
func (q *Quorum) join() {
	self := q.self()
	self.Votes = self.Votes || q.cfg.AutoJoin && q.takesPart() // as it should be
	m := Message{
		From: q.cfg.Self.ID, Empty: q.empty(), Ask: true, Sender: self, Claim: q.claim(),
		Forgot: !q.state.Remembers && (q.store.last() == 0 || q.joining.forgot == q.state.Term),
	}
	for _, id := range q.voters {
		q.cfg.Send(q.member(id), m)
	}
	if q.takesPart() && (q.isFounder() || !q.assumesVoters()) {
		return
	}
	for _, to := range slices.Concat(q.cfg.Voters, q.cfg.Addresses) {
		if to.ID != q.cfg.Self.ID && !slices.Contains(q.voters, to.ID) {
			q.cfg.Send(to, m)
		}
	}
}

// assumesVoters reports whether this controller has its voters only from the configuration. The cluster
// may have others by now.
func (q *Quorum) assumesVoters() bool { return q.takesPart() && !q.changed() && !q.state.Remembers }

// remind sends the list of the controllers to those that do not answer. One that has lost its disk may not
// know any of the present controllers, or may take itself for the only one.
func (q *Quorum) remind(ids []int32) {
	if !q.changed() || !q.takesPart() {
		return
	}
	for _, id := range ids {
		if !q.answers(id) {
			q.cfg.Send(q.member(id), q.membership())
		}
	}
}

// asked answers another controller, and has it follow if it is new, or has moved.
func (q *Quorum) asked(m Message) {
	leads, at := q.role.leading, position(q.state.Members, m.From)
	if q.isAnother(m) {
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
	q.startOver(m)
	wantsVote := m.Sender.Votes
	m.Sender.Votes = at >= 0 && q.state.Members[at].Votes
	if leads && at >= 0 {
		// It waits to hear what is committed. Raft tells a controller that has everything only after this.
		q.node.ReportUnreachable(raftID(m.From))
	}
	// A voter that does not know that it is one takes only a list of the controllers that is in the log.
	unaware := m.Sender.Votes && !wantsVote
	switch {
	case !leads:
	case at < 0 || (q.recordsMembers() || unaware) && q.state.Members[at] != m.Sender:
		q.suggest(Change{Follow, m.Sender})
	case wantsVote && !m.Sender.Votes && q.caughtUpNow(m.From):
		q.suggest(Change{AddVoter, m.Sender})
	}
}

// impostors are the controllers that asked a moment ago with the id of another one that runs.
type impostors struct {
	mu sync.Mutex
	at map[Member]time.Time // of the last question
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

// IsImpostor reports whether a controller was found a moment ago to have the id of another one that runs. It may be
// called from any goroutine.
func (q *Quorum) IsImpostor(sender Member) bool {
	if sender.ID == q.cfg.Self.ID {
		return true
	}
	q.impostors.mu.Lock()
	defer q.impostors.mu.Unlock()
	at, found := q.impostors.at[sender]
	return found && q.cfg.Clock.Now().Sub(at) < 2*q.cfg.LeaderTimeout
}

// membership tells another controller who takes part.
func (q *Quorum) membership() Message {
	m := Message{From: q.cfg.Self.ID, Empty: q.empty(), Claim: q.claim(), Members: q.state.Members}
	if q.role.leading {
		m.Index = max(q.state.Applied, q.state.Since)
	}
	return m
}

// learn takes over the list of the controllers from a leader: when this one has come into it, or was
// taken out while it was away. Until it is in the list, it knows whom to ask by it.
func (q *Quorum) learn(m Message) {
	in := position(m.Members, q.cfg.Self.ID) >= 0
	others := slices.DeleteFunc(slices.Clone(m.Members), func(o Member) bool { return o.ID == q.cfg.Self.ID })
	switch part := q.takesPart(); {
	case m.Empty: // it has its list from its configuration
		return
	case part && !in && q.empty() && !q.changed():
		q.cfg.Logger.Warn("the cluster has other controllers than this node's configuration names: this one follows them without a vote", "told_by", m.From)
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
		q.cfg.Logger.Info("the other controllers have forgotten this one: it asks them anew")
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

// met notes that another voter has nothing. When no voter has anything, this is a new cluster.
func (q *Quorum) met(node int32) {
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
		q.logMembers("new cluster")
		q.founding.formed = q.isFounder()
		q.becomeMember()
	}
}

// caughtUp ends the joining of a voter that has all that was committed when it met the leader. A new leader's
// commit index may be lower than that, until an entry of its own term is committed.
func (q *Quorum) caughtUp(m *pb.Message) {
	if q.state.Remembers || q.failed || m.GetType() != pb.MsgApp && m.GetType() != pb.MsgHeartbeat {
		return
	}
	if q.joining.target == 0 && m.GetType() == pb.MsgApp { // a heartbeat's commit index is capped
		q.joining.target = max(m.GetCommit(), 1)
	}
	if q.joining.target > 0 && q.applied >= q.joining.target && q.appliedInTerm() {
		q.cfg.Logger.Info("controller has caught up and votes from now on", "leader", nodeID(m.GetFrom()))
		q.becomeMember()
	}
}

// becomeMember lets this voter vote, in every term after the present one: in that it may have voted.
func (q *Quorum) becomeMember() {
	q.state.Remembers, q.state.JoinedIn = true, q.state.Term
	if err := q.writeState(); err != nil {
		q.fail(err)
		return
	}
	q.after(q.ownMoment())
	if q.store.last() > 0 {
		q.after(q.cfg.LeaderTimeout)
	}
	q.publishStatus()
}

// mayVote reports whether this voter's vote in a term is still its own to give.
func (q *Quorum) mayVote(term uint64) bool {
	return q.state.Remembers && term > q.state.JoinedIn && !q.abstains()
}

// abstainTimeouts is for how many Config.LeaderTimeout a voter with a cut log leaves elections to the
// others. They need two, unless their votes split; the time starts again with each of their elections.
const abstainTimeouts = 5

// abstain keeps a voter whose log was cut out of elections for a while. Its vote could elect a leader
// without an entry that only this voter and a minority had.
func (q *Quorum) abstain() {
	wait := q.prolongAbstention()
	q.cfg.Logger.Warn("the end of the metadata log was cut off: this controller votes when it has caught up, or after a wait", "wait", wait)
}

// prolongAbstention starts that time now, and returns its length.
func (q *Quorum) prolongAbstention() time.Duration {
	wait := abstainTimeouts * q.cfg.LeaderTimeout
	q.abstainsUntil = q.cfg.Clock.Now().Add(wait)
	return wait
}

// abstains reports whether that time goes on. It ends early when the voter has caught up with a leader.
func (q *Quorum) abstains() bool { return !q.current && q.cfg.Clock.Now().Before(q.abstainsUntil) }

// startOver has the log sent anew to a voter that lost what it had. A leader never takes
// back what it knows of a voter; the next leader begins without such knowledge.
func (q *Quorum) startOver(m Message) {
	if !m.Forgot || q.role.leader != q.cfg.Self.ID {
		return
	}
	if p, ok := q.node.Status().Progress[raftID(m.From)]; ok && p.Match > 0 {
		q.cfg.Logger.Warn("a controller has lost its disk: another one leads while it catches up", "node", m.From)
		q.resign(m.From)
	}
}
