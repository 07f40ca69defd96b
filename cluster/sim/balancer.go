package sim

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// The balancer's delays. Many restarts are shorter than each, and many longer.
const balancerDelay, healDelay = 2 * time.Second, 6 * time.Second

// loseBroker kills a broker, and keeps it down until the balancer has replaced its replicas. Then the node
// returns, with an empty disk if nothing on the old one is needed.
func (w *world) loseBroker(m *machine) bool {
	if !w.shape.Balances || !m.role.broker() || !m.up() || m.leaving || !w.dispensable(m) {
		return false
	}
	m.retired, w.dynamicQuorum = true, true
	m.die(true)
	return w.operate("wait until a lost broker is replaced", func() bool {
		if w.replicasToMove(m) {
			return false
		}
		m.retired = false
		if b, ok := w.checks.newest.Broker(m.id); ok && b.Fenced && !m.role.controller() && !w.holdsReplicas(m) {
			m.replaceDisk()
		} else {
			m.startIn(0)
		}
		return true
	})
}

// drainByBalancer is a step that makes the balancer empty a broker, as far as other brokers can take its replicas.
func (w *world) drainByBalancer(m *machine) (done bool) {
	if _, registered := w.checks.newest.Broker(m.id); registered && w.checks.newest.NodeState(m.id) != metadata.NodeDraining {
		arguments, _ := json.Marshal(operations.AlterNodeState{Node: m.id, State: operations.Draining, Force: true})
		w.operator.order(&protocol.AlterNodeStateRequest{Arguments: arguments})
		return false
	}
	return !w.replicasToMove(m)
}

// replicasToMove reports whether a broker has a replica that another broker could copy and take.
func (w *world) replicasToMove(m *machine) bool {
	for _, p := range partitionsOf(w.checks.newest) {
		keeps := func(id int32) bool { return slices.Contains(p.Replicas, id) && !slices.Contains(p.Removing, id) }
		free := func(other *machine) bool { return !keeps(other.id) }
		leaves := slices.Contains(p.Removing, m.id) && !m.retired // a move may wait for a broker that is down
		if p.Leader != metadata.NoLeader && (leaves || keeps(m.id) && slices.ContainsFunc(w.withRole(brokerRole), free)) {
			return true
		}
	}
	return false
}

func (w *world) holdsReplicas(m *machine) bool {
	for _, p := range partitionsOf(w.checks.newest) {
		if slices.Contains(p.Replicas, m.id) {
			return true
		}
	}
	return false
}

// move checks that a change which removes replicas leaves as many in sync as there were before the
// reassignment, or all of them. It ignores states that are more than one change apart.
func (c *checks) move(name partition, before, after *metadata.Partition) {
	removed := func(id int32) bool { return !slices.Contains(after.Replicas, id) }
	if after.PartitionEpoch != before.PartitionEpoch+1 || !slices.ContainsFunc(before.Replicas, removed) {
		return
	}
	// The request that admits the last new replica may also drop a lagging follower, which is not the reassignment's doing.
	admits := slices.ContainsFunc(after.ISR, func(id int32) bool { return !slices.Contains(before.ISR, id) })
	old := slices.DeleteFunc(slices.Clone(before.ISR), func(id int32) bool {
		return slices.Contains(before.Adding, id) || admits && !removed(id) && !slices.Contains(after.ISR, id)
	})
	if len(after.ISR) < min(len(old), len(after.Replicas)) {
		c.w.failf("%s: a reassignment shrinks the ISR: from %+v to %+v", name, *before, *after)
	}
}

// expectBalance checks that the balancer arrives at an empty plan, and that it then moves nothing.
func (w *world) expectBalance() {
	if w.shape.Incidents { // the disks have just been enlarged
		w.run(noticeTime, nil)
		w.expectAfterBackoff("the balancer does not finish", w.unbalanced)
	}
	w.expect("the balancer does not finish", w.unbalanced)
	before := w.assignments()
	w.run(healDelay+balancerDelay, nil) // long enough for new sizes
	if after := w.assignments(); after != before {
		w.failf("the balancer moves replicas of a balanced cluster: from %s to %s", before, after)
	}
}

// unbalanced is met when the cluster is not degraded, and the balancer has nothing to do that the operator allows.
func (w *world) unbalanced() string {
	status := w.status()
	b := status.Balancer
	onlyPins := b.State == operations.BalancerStalled && !slices.ContainsFunc(b.Stuck.Items, func(s operations.Stuck) bool {
		return !strings.HasSuffix(s.Reason, "should move to another rack, but the partition is pinned")
	})
	if b.State != operations.BalancerBalanced && !onlyPins || b.Outdated || b.Plan.Total+status.Moves.Total > 0 {
		return fmt.Sprintf("%+v, with the moves %+v", b, status.Moves)
	}
	misplaced := func(p operations.StoreProblem) bool { return p.Misplaced } // such a broker is filled only later
	if backup := status.Health.Backup; backup != nil && slices.ContainsFunc(backup.Problems, misplaced) {
		return fmt.Sprint(backup.Problems)
	}
	return w.degraded()
}

// status asks any broker for the cluster's status. It is empty if the request fails.
func (w *world) status() operations.Status {
	return w.statusIn(w.call(w.operator.anyNode(), clientPort, &protocol.DescribeStatusRequest{}))
}

func (w *world) statusIn(response kmsg.Response) (s operations.Status) {
	r, _ := response.(*protocol.DescribeStatusResponse)
	if r != nil && r.ErrorCode == 0 {
		if err := json.Unmarshal(r.Result, &s); err != nil {
			w.failf("DescribeStatus: %w", err)
		}
	}
	return s
}

// assignments lists the replicas of all partitions.
func (w *world) assignments() (list string) {
	for name, p := range partitionsOf(w.checks.newest) {
		list += fmt.Sprint(name, p.Replicas, " ")
	}
	return list
}

// countBalancerMoves adds the moves of this life to the statistics. It is called once, when the life ends.
func (m *machine) countBalancerMoves() {
	if m.up() && m.Node != nil {
		m.w.counts.BalancerMoves += int(m.Requests().Controller.Metrics().Balancer.Started.Load())
	}
}
