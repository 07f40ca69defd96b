package quorum

import (
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Controllers that have only a list of addresses form a new cluster in two steps:
//
//  1. Each empty controller sends a Claim: its list, and which entry is its own. A controller that has
//     a claim with the same list for every entry, from distinct node ids, takes these nodes as the voters.
//  2. It votes once every other voter has answered that it is empty and has taken the same voters.
//
// This is as safe as a configured list of voters:
//
//   - Only the node whose own settings name an address claims it. Which node a connection happens to reach
//     decides nothing, so a name that leads to several nodes (a Service, round-robin DNS) has no claim, and
//     no cluster forms.
//   - Different lists never add up, and step 2 keeps two sets of voters from sharing a member.
//   - Every entry is needed, not a majority. A member of an existing cluster makes no claim, whether it is
//     up or down, so new nodes and nodes with lost disks wait for it.
//
// The list may name only some controllers of a cluster, and these may all have lost their disks. So each waits
// before step 1 for a call from the others. If none comes, a second cluster does form; see Status.Formed.

// Claim is an empty controller's offer to form a new cluster. The zero value is no offer.
type Claim struct {
	// Servers are the addresses of all first voters, sorted and separated by commas. Address is the sender's.
	Servers, Address string
}

// founding is what an empty controller knows before it has voters.
type founding struct {
	claimed map[string]int32 // node ids by address
	// exists says that a controller with metadata has called, so this one must not form a cluster.
	exists bool
	// notBefore ends the wait for such a call; zero if this controller does not wait.
	notBefore time.Time
	formed    bool // see Status.Formed
	warned    bool
}

// askTimeouts is for how many Config.LeaderTimeout a controller without data asks at Config.Addresses, and
// waits to be called, before it forms a cluster.
const askTimeouts = 4

// Address returns host:port.
func (m Member) Address() string { return net.JoinHostPort(m.Host, strconv.Itoa(int(m.Port))) }

// isFounder reports whether this controller may form a cluster with those at Config.Addresses.
func (q *Quorum) isFounder() bool { return q.cfg.Founder.Host != "" }

// claim is what this controller offers while it is empty.
func (q *Quorum) claim() Claim {
	if !q.isFounder() || !q.empty() {
		return Claim{}
	}
	own := q.cfg.Founder.Address()
	all := []string{own}
	for _, m := range q.cfg.Addresses {
		all = append(all, m.Address())
	}
	slices.Sort(all)
	return Claim{Servers: strings.Join(all, ","), Address: own}
}

// noteClaim takes the first step with what a message says about its sender.
func (q *Quorum) noteClaim(m Message) {
	f := &q.founding
	if f.exists = f.exists || !m.Empty; f.exists || q.takesPart() || !q.empty() {
		return
	}
	own := q.claim()
	listed := slices.ContainsFunc(q.cfg.Addresses, func(a Member) bool { return a.Address() == m.Claim.Address })
	if own == (Claim{}) || own.Servers != m.Claim.Servers || !listed {
		q.warnNotFounding(m, own)
		return
	}
	if f.claimed == nil {
		f.claimed = map[string]int32{}
	}
	f.claimed[m.Claim.Address] = m.From
	if q.cfg.Clock.Now().Before(f.notBefore) {
		return
	}
	voters := []Member{{ID: q.cfg.Self.ID, Host: q.cfg.Founder.Host, Port: q.cfg.Founder.Port, Votes: true}}
	for _, a := range q.cfg.Addresses {
		id, found := f.claimed[a.Address()]
		if !found || position(voters, id) >= 0 {
			return
		}
		voters = append(voters, Member{ID: id, Host: a.Host, Port: a.Port, Votes: true})
	}
	slices.SortFunc(voters, func(a, b Member) int { return int(a.ID) - int(b.ID) })
	q.setMembers(voters)
	if err := q.newNode(q.applied); err != nil {
		q.fail(err)
		return
	}
	q.join()
}

// FormingAdvice tells the operator how to form a cluster where the bootstrap servers alone do not.
const FormingAdvice = "to form a new cluster, set cluster.initial.controllers=ID@HOST:PORT,... (or controller.quorum.voters) on all " +
	"controllers, or cluster.initial.controllers=standalone on exactly one"

// warnNotFounding says, once, why two empty controllers do not form a cluster.
func (q *Quorum) warnNotFounding(m Message, own Claim) {
	if q.founding.warned || len(q.cfg.Voters) > 0 || q.cfg.JoinOnly {
		return
	}
	q.founding.warned = true
	why := "controller.quorum.bootstrap.servers differs between them, or both take the same entry for their own"
	switch {
	case own == (Claim{}):
		why = "controller.quorum.bootstrap.servers does not have exactly one address of this node (see advertised.listeners)"
	case m.Claim == (Claim{}):
		why = "the other is not set up to form one from controller.quorum.bootstrap.servers"
	}
	q.cfg.Logger.Warn("this controller and another are both empty and cannot form a cluster: "+why+"; "+FormingAdvice,
		"node", m.From, "here", own.Servers, "there", m.Claim.Servers)
}

// agrees reports whether a message of an empty voter counts towards a new cluster.
func (q *Quorum) agrees(m Message) bool {
	return !q.isFounder() || sameVoters(m.Members, q.state.Members)
}

// foundAlone makes this controller the only voter, once it has asked for an existing cluster in vain.
func (q *Quorum) foundAlone() bool {
	f := &q.founding
	if q.isFounder() || f.notBefore.IsZero() || f.exists || !q.empty() || q.cfg.Clock.Now().Before(f.notBefore) {
		return false
	}
	f.notBefore, f.formed, q.state.Remembers = time.Time{}, true, true
	q.setMembers(slices.Clone(q.cfg.Voters))
	q.logMembers("new cluster")
	if err := q.newNode(q.applied); err != nil {
		q.fail(err)
		return true
	}
	q.campaign()
	return true
}
