package health

import (
	"fmt"
	"slices"
	"strings"

	"kserver/protocol/operations"
)

// nextStep returns the end of a sentence about a node in this status, or "" if the status passes by itself.
func (e *evaluation) nextStep(n *node, s operations.RoleStatus) string {
	switch {
	case s == operations.RoleFenced || s == operations.RoleLagging:
		return ": if that lasts, check its log, its disks and its network"
	case s != operations.RoleDown:
		return ""
	case e.leaderless(): // no command can change the cluster
		return ": start it"
	case n.State == operations.InMaintenance:
		return fmt.Sprintf(": it is in maintenance, so start it when the work is done, and then run "+
			"`kserver cluster maintenance %d off`", n.ID)
	}
	first := strings.Join(e.beforeDecommission(n), ", ")
	if first != "" {
		first += ", and then "
	}
	return fmt.Sprintf(": start it, or if it is gone for good, %srun `kserver cluster decommission %d`", first, n.ID)
}

// beforeDecommission lists the steps without which the decommission of a node that is down would be refused.
func (e *evaluation) beforeDecommission(n *node) (steps []string) {
	if n.hasOffline {
		steps = append(steps, "elect leaders for its offline partitions or delete their topics")
	}
	replacesInRack := func(other *node) bool { return other.takesReplicas() && other.Rack == n.Rack }
	switch {
	case n.Replicas > 0 && n.Rack != "" && !slices.ContainsFunc(e.sorted, replacesInRack):
		steps = append(steps, fmt.Sprintf("add a broker in rack %s to take its replicas", n.Rack))
	case n.hasUnmovable:
		steps = append(steps, "add a broker to take its replicas")
	}
	return steps
}

// takesReplicas reports whether replicas can move to the node.
func (n *node) takesReplicas() bool {
	return n.AsBroker == operations.RoleUp && n.State != operations.InMaintenance && n.State != operations.Draining
}

// noteObstacles records why the replicas of a partition could not move away from their brokers.
func (e *evaluation) noteObstacles(p *Partition, hasLeader bool) {
	free := e.takers
	for _, id := range p.Replicas {
		if e.nodes[id].takesReplicas() {
			free--
		}
	}
	for _, id := range p.Replicas {
		n := e.nodes[id]
		n.hasOffline = n.hasOffline || !hasLeader
		n.hasUnmovable = n.hasUnmovable || free == 0
	}
}

// moreReplicas says how to replicate the partitions that have a single replica. It returns "" if the cluster has, or will
// soon have, only one broker.
func (e *evaluation) moreReplicas() string {
	staying := 0
	for _, b := range e.Brokers {
		if e.nodes[b.ID].State != operations.Draining {
			staying++
		}
	}
	if staying < 2 {
		return ""
	}
	step := fmt.Sprintf("run `kserver topic alter --all --replicas %d`", min(staying, 3))
	if e.takers < staying {
		return "when all brokers are up and in service, " + step
	}
	return step
}
