package members

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cmd/kbench/internal/pace"
)

// classic implements the classic group protocol, in which a member assigns the partitions.
type classic struct {
	*member
	id         string
	generation int32
	partitions []int32 // that it owns
	asked      int64   // when the member last sent JoinGroup
	joined     bool    // as far as it knows
}

// step joins, or heartbeats and finds out whether it has to join again.
func (c *classic) step() (pause time.Duration, err error) {
	if c.joined {
		err = c.heartbeat()
	} else {
		err = c.join()
	}
	switch {
	case err == nil:
		return c.group.o.Heartbeat, nil
	case errors.Is(err, kerr.RebalanceInProgress):
		c.joined = false
		return 0, nil
	case errors.Is(err, kerr.UnknownMemberID), errors.Is(err, kerr.IllegalGeneration):
		c.joined, c.id, c.generation, c.partitions = false, "", -1, nil
		return 0, nil
	case again(err):
		return retryPause, nil
	}
	return 0, err
}

func (c *classic) heartbeat() error {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Group, req.MemberID, req.Generation = c.group.o.Group, c.id, c.generation
	resp, err := c.do(req)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.HeartbeatResponse).ErrorCode)
}

// join takes part in a rebalance.
func (c *classic) join() error {
	o := c.group.o
	owned := map[string][]int32{o.Topic: c.partitions}
	if !o.Assignor.IsCooperative() {
		c.partitions, owned = nil, nil // revoked before joining
	}
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group, req.MemberID, req.ProtocolType = o.Group, c.id, "consumer"
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = int32(sessionTimeout.Milliseconds()), int32(rebalanceTimeout.Milliseconds())
	req.Protocols = []kmsg.JoinGroupRequestProtocol{{
		Name: o.Assignor.ProtocolName(), Metadata: o.Assignor.JoinGroupMetadata([]string{o.Topic}, owned, c.generation),
	}}
	c.asked = pace.Now()
	r, err := c.do(req)
	if err != nil {
		return err
	}
	resp := r.(*kmsg.JoinGroupResponse)
	err = kerr.ErrorForCode(resp.ErrorCode)
	if errors.Is(err, kerr.MemberIDRequired) { // KIP-394
		c.id = resp.MemberID
		return c.join()
	}
	if err != nil {
		return err
	}
	c.id, c.generation = resp.MemberID, resp.Generation
	return c.sync(resp)
}

// sync sends the group's assignment if the member is the leader, and receives the member's own assignment.
func (c *classic) sync(joined *kmsg.JoinGroupResponse) error {
	o := c.group.o
	req := kmsg.NewPtrSyncGroupRequest()
	req.Group, req.MemberID, req.Generation = o.Group, c.id, c.generation
	req.ProtocolType, req.Protocol = joined.ProtocolType, joined.Protocol
	if joined.LeaderID == c.id {
		plan, err := c.divide(joined.Members)
		if err != nil {
			return fmt.Errorf("assign the partitions: %w", err)
		}
		req.GroupAssignment = plan
	}
	r, err := c.do(req)
	if err != nil {
		return err
	}
	resp := r.(*kmsg.SyncGroupResponse)
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return err
	}
	assigned, err := o.Assignor.ParseSyncAssignment(resp.MemberAssignment)
	if err != nil {
		return fmt.Errorf("read the assignment: %w", err)
	}
	before := c.partitions
	c.partitions, c.joined = assigned[o.Topic], true
	c.group.holding(c.member, holding{c.generation, c.partitions}, c.asked)
	if lost(before, c.partitions) { // a cooperative member rejoins after it has revoked partitions
		return kerr.RebalanceInProgress
	}
	return nil
}

// divide assigns the partitions to the members.
func (c *classic) divide(members []kmsg.JoinGroupResponseMember) ([]kmsg.SyncGroupRequestGroupAssignment, error) {
	o := c.group.o
	balancer, _, err := o.Assignor.MemberBalancer(members)
	if err != nil {
		return nil, err
	}
	// The assignors of franz-go do not implement Balance; its own consumers make this call.
	plan, err := balancer.(kgo.GroupMemberBalancerOrError).BalanceOrError(map[string]int32{o.Topic: int32(o.Partitions)})
	if err != nil {
		return nil, err
	}
	return plan.IntoSyncAssignment(), nil
}

// quit implements protocol.
func (c *classic) quit() error {
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group, req.MemberID = c.group.o.Group, c.id
	req.Members = []kmsg.LeaveGroupRequestMember{{MemberID: c.id}}
	resp, err := c.do(req)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.LeaveGroupResponse).ErrorCode)
}

// lost reports whether a partition in before is missing from now.
func lost(before, now []int32) bool {
	return slices.ContainsFunc(before, func(p int32) bool { return !slices.Contains(now, p) })
}
