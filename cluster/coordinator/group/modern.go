package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// Special member epochs in the heartbeats of modern groups.
const (
	epochJoin        = 0
	epochLeave       = -1
	epochLeaveStatic = -2 // a static member leaves temporarily
)

// modernGroup is the state common to groups with server-side assignment (KIP-848): consumer, share
// and streams groups. M is the member type, a pointer to a struct that embeds modernMember.
//
//	a member or a topic changes    ->  epoch is bumped
//	the target is recomputed       ->  assignmentEpoch becomes epoch, at most once per interval
//	a member is reconciled         ->  its epoch becomes assignmentEpoch
//
// The state is persisted: the fields change only through the replay of records.
type modernGroup[M modernMemberOf] struct {
	id string
	// epoch is the group epoch.
	epoch int32
	// topicsHash is the hash of the subscribed topics at epoch. It detects topic changes.
	topicsHash int64
	// assignmentEpoch is the group epoch for which the target assignment was computed. assignedMs is
	// the time of that computation, or 0 if there was none or the time is unknown.
	assignmentEpoch int32
	assignedMs      int64

	members map[string]M
	// settled counts the members in memberStable by their epoch.
	settled map[int32]int
}

// modernMemberOf is the constraint for member types: pointers to structs that embed modernMember.
type modernMemberOf interface {
	comparable
	common() *modernMember
}

// modernMember is the state common to the members of all modern groups.
type modernMember struct {
	id         string
	rackID     *string
	clientID   string
	clientHost string
	progress

	session    session
	revocation coordinator.Handle // rebalance timeout; runs while a revocation is pending
}

func (m *modernMember) common() *modernMember { return m }

// progress holds a member's epochs and reconciliation state.
type progress struct {
	epoch int32
	// previousEpoch is the epoch that the member still sends if it missed the response with the new epoch.
	previousEpoch int32
	state         memberState
}

// memberState is a member's reconciliation state (Kafka's MemberState, with the same values).
type memberState int8

const (
	memberStable     memberState = 0 // owns its full assignment for its epoch
	memberUnrevoked  memberState = 1 // has not yet acknowledged a revocation
	memberUnreleased memberState = 2 // waits for other members to revoke
)

// newModernGroup returns an empty group. As in Kafka, the first member bumps its epoch to 2.
func newModernGroup[M modernMemberOf](id string) modernGroup[M] {
	return modernGroup[M]{id: id, epoch: 1, members: make(map[string]M), settled: make(map[int32]int)}
}

// state returns the group state as ListGroups shows it.
func (g *modernGroup[M]) state() string {
	switch {
	case len(g.members) == 0:
		return "Empty"
	case g.epoch > g.assignmentEpoch:
		return "Assigning"
	case g.settled[g.assignmentEpoch] < len(g.members):
		return "Reconciling"
	default:
		return "Stable"
	}
}

// size implements group.
func (g *modernGroup[M]) size() int { return len(g.members) }

// isEmpty implements group.
func (g *modernGroup[M]) isEmpty() bool { return len(g.members) == 0 }

// listedAs returns the group's ListGroups entry.
func (g *modernGroup[M]) listedAs(k Kind, protocolType string) kmsg.ListGroupsResponseGroup {
	return kmsg.ListGroupsResponseGroup{Group: g.id, ProtocolType: protocolType, GroupState: g.state(), GroupType: string(k)}
}

// add makes m a member.
func (g *modernGroup[M]) add(m M) {
	g.members[m.common().id] = m
	g.count(m, +1)
}

// remove removes m from the group and stops its timers.
func (g *modernGroup[M]) remove(m M) {
	c := m.common()
	delete(g.members, c.id)
	g.count(m, -1)
	c.stopTimers()
}

// advance sets m's epochs and state, and updates settled.
func (g *modernGroup[M]) advance(m M, p progress) {
	g.count(m, -1)
	m.common().progress = p
	g.count(m, +1)
}

func (g *modernGroup[M]) count(m M, by int) {
	if c := m.common(); c.state == memberStable {
		if g.settled[c.epoch] += by; g.settled[c.epoch] == 0 {
			delete(g.settled, c.epoch)
		}
	}
}

// mayAssign reports whether interval has passed at nowMs since the target assignment was last
// computed. It also returns true if that time is in the future, because it then came from another
// coordinator's clock.
func (g *modernGroup[M]) mayAssign(nowMs int64, interval time.Duration) bool {
	return g.assignedMs == 0 || interval == 0 || nowMs < g.assignedMs || nowMs >= g.assignedMs+interval.Milliseconds()
}

// Changes to a large group often come in a series, for example during a rolling restart of its
// members.
const (
	largeGroup        = 20               // members
	seriesPause       = 30 * time.Second // a series ends after this long without a change
	intervalPerMember = time.Millisecond // interval per member, which limits a series to 1,000 heartbeats a second
)

// heartbeatInterval returns the interval until a member's next heartbeat. Members learn of changes
// only through heartbeats, so the interval is shorter while more changes are likely.
func (g *modernGroup[M]) heartbeatInterval(nowMs int64, times configs.GroupTimes) time.Duration {
	since := time.Duration(nowMs-g.assignedMs) * time.Millisecond
	if times.Series == 0 || len(g.members) < largeGroup || since < 0 || since >= seriesPause {
		return times.Heartbeat
	}
	return min(times.Heartbeat, max(times.Series, time.Duration(len(g.members))*intervalPerMember))
}

// checkEpoch returns FENCED_MEMBER_EPOCH if a heartbeat's epoch is invalid for m. A response may have
// been lost, so the previous epoch is also valid if the callback keeps reports that the member owns
// only what is assigned to it.
func (m *modernMember) checkEpoch(k Kind, epoch int32, keeps func() bool) *protocol.Error {
	relation := "greater"
	switch {
	case epoch == epochJoin, epoch == m.epoch, epoch == m.previousEpoch && epoch < m.epoch && keeps():
		return nil
	case epoch < m.epoch:
		relation = "smaller"
	}
	return protocol.Errorf(protocol.FencedMemberEpoch, "The %s group member has a %s member epoch (%d) than the one known by "+
		"the group coordinator (%d). The member must abandon all its partitions and rejoin.", k, relation, epoch, m.epoch)
}

// validateCommit validates an offset commit by c in a group whose members own partitions. find returns the
// epoch at which a partition was assigned to m, or false if m does not own it. A member that missed
// the latest epoch may still commit the partitions that it already owned.
func (g *modernGroup[M]) validateCommit(c *committer, find func(m M, topic [16]byte, partition int32) (since int32, ok bool)) (commitCheck, protocol.ErrorCode) {
	if c.epoch < 0 && len(g.members) == 0 || c.transactional && c.anonymous() {
		return nil, protocol.None
	}
	m, ok := g.members[c.memberID]
	switch {
	case !ok:
		return nil, protocol.UnknownMemberID
	case !c.transactional && c.version < commitMemberEpoch:
		return nil, protocol.UnsupportedVersion
	case c.epoch == m.common().epoch:
		return nil, protocol.None
	case c.epoch > m.common().epoch:
		return nil, protocol.StaleMemberEpoch
	}
	return func(topic [16]byte, partition int32) protocol.ErrorCode {
		if since, ok := find(m, topic, partition); !ok || c.epoch < since {
			return protocol.StaleMemberEpoch
		}
		return protocol.None
	}, protocol.None
}

// checkFetch implements group.
func (g *modernGroup[M]) checkFetch(memberID *string, epoch int32) protocol.ErrorCode {
	if memberID == nil && epoch < 0 {
		return protocol.None
	}
	m, ok := g.members[deref(memberID)]
	switch {
	case !ok:
		return protocol.UnknownMemberID
	case epoch != m.common().epoch:
		return protocol.StaleMemberEpoch
	}
	return protocol.None
}
