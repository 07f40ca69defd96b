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
	add := "add a broker"
	if n.holdsRack && n.Rack != "" {
		add += " in rack " + n.Rack
	}
	if slices.ContainsFunc(e.sorted, (*node).isSpare) {
		add += " or put one back in service"
	}
	if n.holdsRack || n.hasUnmovable {
		steps = append(steps, add+" to take its replicas")
	}
	return steps
}

// takesReplicas reports whether replicas can move to the node.
func (n *node) takesReplicas() bool {
	return n.AsBroker == operations.RoleUp && n.State != operations.InMaintenance && n.State != operations.Draining
}

// isSpare reports whether the node could take replicas if it were in service.
func (n *node) isSpare() bool { return n.AsBroker == operations.RoleUp && !n.takesReplicas() }

// noteObstacles records why the replicas of a partition could not move away from their brokers.
func (e *evaluation) noteObstacles(p *Partition, hasLeader bool) {
	free := len(e.takers)
	for _, id := range p.Replicas {
		if e.nodes[id].takesReplicas() {
			free--
		}
	}
	for _, id := range p.Replicas {
		n := e.nodes[id]
		n.hasOffline = n.hasOffline || !hasLeader
		n.hasUnmovable = n.hasUnmovable || free == 0
		n.holdsRack = n.holdsRack || (n.AsBroker == operations.RoleDown && e.losesRack(p, n))
	}
}

// losesRack reports whether a partition would be in fewer racks, wherever its replica on n went.
func (e *evaluation) losesRack(p *Partition, n *node) bool {
	stays := func(rack string) bool {
		return slices.ContainsFunc(p.Replicas, func(id int32) bool { return id != n.ID && e.nodes[id].Rack == rack })
	}
	addsRack := func(taker *node) bool { return !stays(taker.Rack) }
	return !stays(n.Rack) && !slices.ContainsFunc(e.takers, addsRack)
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
	if len(e.takers) < staying {
		return "when all brokers are up and in service, " + step
	}
	return step
}
