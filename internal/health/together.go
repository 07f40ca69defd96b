package health

import (
	"fmt"
	"iter"
	"slices"

	"kserver/protocol/operations"
)

// RisksTogether returns the outages that stopping some nodes of s at the same time causes, beyond those of stopping each alone.
// All are risks, because stopping one node after the other avoids them. If visible lacks partitions that could be among them,
// that is a risk too.
func RisksTogether(s *operations.Status, visible iter.Seq[Partition], ids []int32) (risks []string) {
	e := evaluation{nodes: map[int32]*node{}}
	for _, n := range s.Nodes {
		e.nodes[n.ID] = &node{Node: n}
		e.sorted = append(e.sorted, e.nodes[n.ID])
	}
	var caused outages
	seen := map[int32]int{} // replicas, by node
	for p := range visible {
		inSync, stopped := 0, 0
		for _, id := range p.Replicas {
			seen[id]++
			if slices.Contains(p.ISR, id) && e.node(id).serves() {
				inSync++
				if slices.Contains(ids, id) {
					stopped++
				}
			}
		}
		switch _, minISR := p.needs(); {
		case stopped < 2:
		case stopped == inSync:
			caused.offline++
		case inSync > minISR && inSync-stopped < minISR:
			caused.underMinISR++
		}
	}
	stoppedVoters, stoppedBrokers, partlyHidden := 0, 0, 0 // the brokers are no voters
	for _, id := range ids {
		n := e.node(id)
		if n.Voter && n.Up {
			stoppedVoters++
		} else if n.serves() {
			stoppedBrokers++
		}
		if n.serves() && seen[id] < n.Replicas {
			partlyHidden++
		}
	}
	switch others, voters := e.otherVoters(ids...); {
	case stoppedVoters == 0 || others > voters/2:
	case stoppedVoters > 1:
		risks = append(risks, fmt.Sprintf(losesMajority, others, voters))
	case stoppedBrokers > 0:
		risks = append(risks, "there would be no active controller, so no other broker could take over the partitions")
	}
	if caused.offline > 0 {
		risks = append(risks, partitions(caused.offline)+" would go offline: these nodes have all the in-sync replicas")
	}
	if caused.underMinISR > 0 {
		risks = append(risks, partitions(caused.underMinISR)+" would be below min.insync.replicas")
	}
	if partlyHidden > 1 {
		risks = append(risks, "these nodes may share partitions of topics that this user may not describe")
	}
	return risks
}
