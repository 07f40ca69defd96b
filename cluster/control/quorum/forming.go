package quorum

import (
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Controllers that have only a list of bootstrap addresses form a new cluster in two steps:
//
//  1. Each empty controller sends a Claim with its list and its own entry in that list. When a
//     controller has a claim for every entry, all with the same list and from distinct node ids, it
//     takes these nodes as the voters.
//  2. It starts voting when every other voter has reported an empty log and the same set of voters.
//
// This is as safe as a configured list of voters:
//
//   - A node claims an address only if its own configuration names it. It does not matter which node a
//     connection happens to reach. So no node claims a name that resolves to several nodes (a
//     Kubernetes Service, round-robin DNS), and no cluster forms.
//   - Claims with different lists are never combined, and step 2 prevents two voter sets from sharing
//     a member.
//   - Every entry is needed, not just a majority. A member of an existing cluster makes no claim,
//     whether it is up or down, so new nodes and nodes with lost disks wait for it.
//
// The list may name only some controllers of a cluster, and all of those may have lost their disks. So
// before step 1, each waits for a message from the existing cluster. If none arrives, a second cluster
// does form; see Status.Formed.

// Claim is an empty controller's offer to form a new cluster. The zero value is no offer.
type Claim struct {
	// Servers lists the addresses of all initial voters, sorted and comma-separated. Address is the
	// sender's entry.
	Servers, Address string
}

// forming is the state of an empty controller that has no voter list yet.
type forming struct {
	claimed map[string]int32 // node ids by address
	// exists is set when a controller that has metadata has contacted this controller. A cluster then
	// exists, so this controller must not form a new one.
	exists bool
	// notBefore is the time until which this controller waits to hear from an existing cluster, or zero
	// if it does not wait.
	notBefore time.Time
	formed    bool // see Status.Formed
	warned    bool
}

// askTimeouts is how long, in units of Config.LeaderTimeout, an empty controller looks for an existing
// cluster before it forms a new one.
const askTimeouts = 4

// Address returns host:port.
func (m Member) Address() string { return net.JoinHostPort(m.Host, strconv.Itoa(int(m.Port))) }

// isFounder reports whether this controller may form a cluster with those at Config.Addresses.
func (q *Quorum) isFounder() bool { return q.cfg.Founder.Host != "" }

// claim returns this controller's claim, or the zero value if it is not an empty founder.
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

// noteClaim records the claim in m, and completes step 1 when all claims have arrived.
func (q *Quorum) noteClaim(m Message) {
	f := &q.forming
	if f.exists = f.exists || !m.Empty; f.exists || q.isMember() || !q.empty() {
		return
	}
	own := q.claim()
	listed := slices.ContainsFunc(q.cfg.Addresses, func(a Member) bool { return a.Address() == m.Claim.Address })
	if own == (Claim{}) || own.Servers != m.Claim.Servers || !listed {
		q.warnCannotForm(m, own)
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

// FormingAdvice tells the operator how to form a cluster when the bootstrap servers are not enough.
const FormingAdvice = "to form a new cluster, set cluster.initial.controllers=ID@HOST:PORT,... (or controller.quorum.voters) on all " +
	"controllers, or cluster.initial.controllers=standalone on exactly one"

// warnCannotForm logs, once, why two empty controllers cannot form a cluster.
func (q *Quorum) warnCannotForm(m Message, own Claim) {
	if q.forming.warned || len(q.cfg.Voters) > 0 || q.cfg.JoinOnly {
		return
	}
	q.forming.warned = true
	why := "their controller.quorum.bootstrap.servers differ, or both take the same entry as their own address"
	switch {
	case own == (Claim{}):
		why = "controller.quorum.bootstrap.servers does not have exactly one address of this node (see advertised.listeners)"
	case m.Claim == (Claim{}):
		why = "the other controller is not configured to form a cluster from controller.quorum.bootstrap.servers"
	}
	q.cfg.Logger.Warn("this controller and another are both empty and cannot form a cluster: "+why+"; "+FormingAdvice,
		"node", m.From, "here", own.Servers, "there", m.Claim.Servers)
}

// agrees reports whether a message of an empty voter counts towards a new cluster.
func (q *Quorum) agrees(m Message) bool {
	return !q.isFounder() || sameVoters(m.Members, q.state.Members)
}

// formAlone forms a cluster with this controller as the only voter, if the search for an existing
// cluster has timed out. It reports whether it did.
func (q *Quorum) formAlone() bool {
	f := &q.forming
	if q.isFounder() || f.notBefore.IsZero() || f.exists || !q.empty() || q.cfg.Clock.Now().Before(f.notBefore) {
		return false
	}
	f.notBefore, f.formed, q.state.Remembers = time.Time{}, true, true
	q.setMembers(slices.Clone(q.cfg.Voters))
	q.logMembers("forming a new cluster")
	if err := q.newNode(q.applied); err != nil {
		q.fail(err)
		return true
	}
	q.campaign()
	return true
}
