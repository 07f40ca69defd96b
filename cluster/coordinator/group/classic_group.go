package group

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// consumerProtocol is the protocol type of consumers, the only type whose subscriptions the
// coordinator parses.
const consumerProtocol = "consumer"

// noTimestamp is Kafka's value for a missing timestamp.
const noTimestamp = -1

// classicGroup is a group that uses the classic rebalance protocol (Kafka's ClassicGroup). It is
// guarded by its shard's lock. Only what groupRecord stores survives a restart; the members' next
// requests rebuild the rest.
type classicGroup struct {
	id           string
	state        state
	previous     state
	stateSinceMs int64 // when state was entered; -1 in records of old brokers
	// protocolType is "" for a simple group, which only stores offsets.
	protocolType string
	protocol     string // chosen for this generation, "" if none
	generation   int32
	leader       string // member id, "" if none

	members map[string]*member
	order   []*member         // members in join order
	static  map[string]string // instance id -> member id
	// pending holds the member ids that were returned with MEMBER_ID_REQUIRED and are not used yet,
	// with their expiry timers.
	pending map[string]coordinator.Handle
	// unsynced holds the members of this generation that have not sent SyncGroup yet.
	unsynced     map[string]struct{}
	awaitingJoin int            // members with a parked JoinGroup
	supported    map[string]int // protocol name -> members that list it
	// subscribed holds the topics that the members subscribe to. It is valid only if subscribedKnown
	// is set, which requires consumers whose subscriptions can all be parsed.
	subscribed      map[string]struct{}
	subscribedKnown bool
	// newMemberAdded is set when a member joins during the initial rebalance delay, which is then extended.
	newMemberAdded bool
	joinTimer      coordinator.Handle // rebalance timeout or initial delay
	syncTimer      coordinator.Handle
	// stored is set if the log may contain a group record. unstored is set if that record is
	// outdated and must be written again.
	stored, unstored bool
	// leaderless is set if the replayed record has members but no leader. Such a record requests a rebalance: it is
	// written by a downgrade, and while mirrors are withheld.
	leaderless bool
	// admitted holds the mirrors that the next assignment may have: those that the last one was allowed, and those of the joins
	// that a link has admitted since. withheld holds the sorted mirrors that the last assignment lacks; see link_wait.go.
	admitted map[string]bool
	withheld []string
}

func newClassicGroup(id string, nowMs int64) *classicGroup {
	return &classicGroup{
		id:           id,
		state:        stateEmpty,
		previous:     stateDead,
		stateSinceMs: nowMs,
		members:      make(map[string]*member),
		static:       make(map[string]string),
		pending:      make(map[string]coordinator.Handle),
		unsynced:     make(map[string]struct{}),
		supported:    make(map[string]int),
	}
}

// transition changes the group's state. It panics on a transition that the state diagram does not allow.
func (g *classicGroup) transition(to state, nowMs int64) {
	if !to.mayFollow(g.state) {
		panic(fmt.Sprintf("group %q: transition from %v to %v", g.id, g.state, to))
	}
	g.previous, g.state, g.stateSinceMs = g.state, to, nowMs
}

// add makes m a member. Its protocols must be supported by the group.
func (g *classicGroup) add(m *member) {
	if m.instanceID != nil {
		g.static[*m.instanceID] = m.id
	}
	if len(g.members) == 0 {
		g.protocolType = m.protocolType
	}
	if g.leader == "" {
		g.leader = m.id
	}
	g.members[m.id] = m
	g.order = append(g.order, m)
	g.countProtocols(m, +1)
	if m.join != nil {
		g.awaitingJoin++
	}
	g.dropPending(m.id)
}

// remove removes a member or pending member. The caller must have completed the member's parked
// requests. If the member was the leader, the oldest remaining member becomes the leader.
func (g *classicGroup) remove(id string) {
	if m := g.members[id]; m != nil {
		delete(g.members, id)
		g.order = slices.DeleteFunc(g.order, func(o *member) bool { return o == m })
		g.countProtocols(m, -1)
		if m.join != nil {
			g.awaitingJoin--
		}
		if m.instanceID != nil {
			delete(g.static, *m.instanceID)
		}
		m.session.stop()
	}
	if g.leader == id {
		g.leader = ""
		if len(g.order) > 0 {
			g.leader = g.order[0].id
		}
	}
	g.dropPending(id)
	delete(g.unsynced, id)
}

// dropPending removes a pending member id and stops its timer.
func (g *classicGroup) dropPending(id string) {
	if h, ok := g.pending[id]; ok {
		h.Stop()
		delete(g.pending, id)
	}
}

// replaceStatic gives a static member a new id and keeps its metadata, assignment and position in
// the join order. The caller must have completed the old id's parked requests.
func (g *classicGroup) replaceStatic(old *member, newID string) *member {
	m := &member{
		id:                 newID,
		instanceID:         old.instanceID,
		clientID:           old.clientID,
		clientHost:         old.clientHost,
		rebalanceTimeoutMs: old.rebalanceTimeoutMs,
		sessionTimeoutMs:   old.sessionTimeoutMs,
		protocolType:       old.protocolType,
		protocols:          old.protocols,
		assignment:         old.assignment,
	}
	old.session.stop()
	delete(g.members, old.id)
	delete(g.unsynced, old.id)
	g.members[newID] = m
	g.order[slices.Index(g.order, old)] = m
	if g.leader == old.id {
		g.leader = newID
	}
	g.static[*m.instanceID] = newID
	return m
}

// update stores the protocols and timeouts of a rejoining member.
func (g *classicGroup) update(m *member, protocols []memberProtocol, rebalanceMs, sessionMs int32) {
	g.countProtocols(m, -1)
	m.protocols = protocols
	g.countProtocols(m, +1)
	m.rebalanceTimeoutMs, m.sessionTimeoutMs = rebalanceMs, sessionMs
	m.epoch = 0
}

func (g *classicGroup) countProtocols(m *member, by int) {
	for i := range m.protocols {
		name := m.protocols[i].name
		if g.supported[name] += by; g.supported[name] == 0 {
			delete(g.supported, name)
		}
	}
}

// park stores m's JoinGroup callback until the join phase ends. It replaces an earlier callback
// without calling it.
func (g *classicGroup) park(m *member, reply joinReply) {
	if m.join == nil {
		g.awaitingJoin++
	}
	m.join = reply
}

// unpark removes and returns m's parked JoinGroup callback, or nil if there is none.
func (g *classicGroup) unpark(m *member) joinReply {
	reply := m.join
	if reply != nil {
		m.join = nil
		g.awaitingJoin--
	}
	return reply
}

// supports reports whether a member with these protocols can be in the group.
func (g *classicGroup) supports(protocolType string, protocols []kmsg.JoinGroupRequestProtocol) bool {
	if g.state == stateEmpty {
		return protocolType != "" && len(protocols) > 0
	}
	return protocolType == g.protocolType &&
		slices.ContainsFunc(protocols, func(p kmsg.JoinGroupRequestProtocol) bool {
			return g.supported[p.Name] == len(g.members)
		})
}

// selectProtocol returns the protocol with the most votes. Each member votes for the first of its
// protocols that all members support. Ties are broken by join order (in Kafka, by hash map order).
func (g *classicGroup) selectProtocol() string {
	votes := make(map[string]int, 2)
	best := ""
	for _, m := range g.order {
		for i := range m.protocols {
			if name := m.protocols[i].name; g.supported[name] == len(g.members) {
				votes[name]++
				break
			}
		}
	}
	for _, m := range g.order {
		for i := range m.protocols {
			if name := m.protocols[i].name; votes[name] > votes[best] {
				best = name
			}
		}
	}
	return best
}

// nextGeneration ends the join phase. A group without members becomes Empty; any other group
// selects a protocol and enters CompletingRebalance.
func (g *classicGroup) nextGeneration(nowMs int64) {
	g.generation++
	clear(g.unsynced)
	for _, m := range g.order {
		m.epoch = 0
	}
	if len(g.members) == 0 {
		g.protocol, g.admitted, g.withheld = "", nil, nil
		g.readSubscriptions()
		g.transition(stateEmpty, nowMs)
		return
	}
	g.protocol = g.selectProtocol()
	g.readSubscriptions()
	g.transition(stateCompletingRebalance, nowMs)
}

// electJoinedLeader ensures that the leader is a member that has rejoined. It returns false if no
// member has.
func (g *classicGroup) electJoinedLeader() bool {
	leader := g.members[g.leader]
	if leader == nil {
		return false
	}
	if leader.join != nil {
		return true
	}
	for _, m := range g.order {
		if m.join != nil {
			g.leader = m.id
			return true
		}
	}
	return false
}

// allJoined reports whether all members have joined and no member id is pending.
func (g *classicGroup) allJoined() bool {
	return len(g.members) == g.awaitingJoin && len(g.pending) == 0
}

// rebalanceTimeout returns the largest rebalance timeout of any member.
func (g *classicGroup) rebalanceTimeout() time.Duration {
	var ms int32
	for _, m := range g.order {
		ms = max(ms, m.rebalanceTimeoutMs)
	}
	return time.Duration(ms) * time.Millisecond
}

// checkMember validates the member of a request. It returns FENCED_INSTANCE_ID if the instance id
// belongs to another member, UNKNOWN_MEMBER_ID, or NONE.
func (g *classicGroup) checkMember(memberID string, instanceID *string) protocol.ErrorCode {
	if instanceID != nil {
		owner, ok := g.static[*instanceID]
		if !ok {
			return protocol.UnknownMemberID
		}
		if owner != memberID {
			return protocol.FencedInstanceID
		}
	}
	if g.members[memberID] == nil {
		return protocol.UnknownMemberID
	}
	return protocol.None
}

// validGeneration reports whether generation is valid for the member: the group's generation, or the member's
// epoch from before a downgrade.
func (g *classicGroup) validGeneration(memberID string, generation int32) bool {
	return generation == g.generation || generation != 0 && generation == g.members[memberID].epoch
}

// accepts reports whether a joining member fits within limit (group.max.size). During
// PreparingRebalance only rejoined members count, so that the last members to rejoin are rejected
// if the limit was lowered.
func (g *classicGroup) accepts(memberID string, limit int) bool {
	switch m := g.members[memberID]; g.state {
	case statePreparingRebalance:
		return m != nil && m.join != nil || g.awaitingJoin < limit
	case stateCompletingRebalance, stateStable:
		return m != nil || len(g.members) < limit
	default:
		return true
	}
}

// memberMetadata lists the members for the leader's JoinGroup response.
func (g *classicGroup) memberMetadata() []kmsg.JoinGroupResponseMember {
	out := make([]kmsg.JoinGroupResponseMember, 0, len(g.order))
	for _, m := range g.order {
		out = append(out, kmsg.JoinGroupResponseMember{
			MemberID:         m.id,
			InstanceID:       m.instanceID,
			ProtocolMetadata: m.metadata(g.protocol),
		})
	}
	return out
}
