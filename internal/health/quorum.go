package health

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol/operations"
)

// Controller is a member of the metadata quorum, as its leader sees it.
type Controller struct {
	ID    int32
	Voter bool
	Host  string
	Port  int32
	// Silent is the time since the member's last message to the leader. Behind is the time since the member
	// last had the leader's whole log. Each is Never if that has not happened since the leader's election.
	Silent, Behind time.Duration
	// Logins is nil if the member has not reported them.
	Logins *operations.Logins
}

// Never is the age of an event that has not happened.
const Never time.Duration = -1

// quorumTimeout is how long a controller may be silent before it is down, and how far it may be behind
// before it is lagging. A working controller contacts the leader at least once per second.
const quorumTimeout = 3 * time.Second

// Age returns the time from event to now, or Never if event is the zero time.
func Age(event, now time.Time) time.Duration {
	if event.IsZero() {
		return Never
	}
	return max(0, now.Sub(event))
}

// Down reports whether a member other than the leader has been silent for too long.
func (c Controller) Down() bool { return c.Silent == Never || c.Silent > quorumTimeout }

func (e *evaluation) addController(c Controller) {
	status := operations.RoleUp
	switch {
	case e.Controller == operations.NoController:
		status = operations.RoleUnknown
	case c.ID == e.Controller:
		c.Silent = 0
	case c.Down():
		status = operations.RoleDown
	case c.Behind == Never || c.Behind-c.Silent > quorumTimeout:
		status = operations.RoleLagging
	}
	if !c.Voter && status != operations.RoleUp && status != operations.RoleLagging {
		return // the leader remembers a removed controller for some minutes
	}
	n := e.node(c.ID)
	n.Voter, n.AsController = c.Voter, status
	if c.Logins != nil && status != operations.RoleDown {
		n.Logins = *c.Logins
	}
	if !n.Broker {
		n.Host, n.Port = c.Host, c.Port
	}
	if status == operations.RoleUp && n.SilentMs != operations.NeverHeard {
		n.SilentMs = max(n.SilentMs, c.Silent.Milliseconds())
	}
}

// NewQuorumRequest returns the DescribeQuorum request whose response SetQuorum reads.
func NewQuorumRequest() *kmsg.DescribeQuorumRequest {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Version = req.MaxVersion()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{
		Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{Partition: 0}},
	}}
	return req
}

// SetQuorum sets the controller and the voters from a DescribeQuorum response. If the response is an error,
// it sets QuorumUnknown.
func (c *Cluster) SetQuorum(resp *kmsg.DescribeQuorumResponse) {
	c.Controller, c.Controllers = operations.NoController, nil
	c.QuorumUnknown = resp.ErrorCode != 0 || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 ||
		resp.Topics[0].Partitions[0].ErrorCode != 0
	if c.QuorumUnknown {
		return
	}
	quorum := &resp.Topics[0].Partitions[0]
	c.Controller = quorum.LeaderID
	for _, v := range quorum.CurrentVoters {
		member := Member(resp, v)
		member.Voter = true
		c.Controllers = append(c.Controllers, member)
	}
}

// Member describes an entry of a DescribeQuorum response that has no error. It does not set Voter.
func Member(resp *kmsg.DescribeQuorumResponse, r kmsg.DescribeQuorumResponseTopicPartitionReplicaState) Controller {
	now := int64(0) // on the leader's clock, which may differ from ours
	for _, v := range resp.Topics[0].Partitions[0].CurrentVoters {
		now = max(now, v.LastFetchTimestamp)
	}
	age := func(ms int64) time.Duration {
		if ms < 0 && resp.Version > 0 { // version 0 has no times
			return Never
		}
		return time.Duration(max(0, now-ms)) * time.Millisecond
	}
	member := Controller{ID: r.ReplicaID, Silent: age(r.LastFetchTimestamp), Behind: age(r.LastCaughtUpTimestamp)}
	for _, n := range resp.Nodes {
		if n.NodeID == member.ID && len(n.Listeners) > 0 {
			member.Host, member.Port = n.Listeners[0].Host, int32(n.Listeners[0].Port)
		}
	}
	return member
}
