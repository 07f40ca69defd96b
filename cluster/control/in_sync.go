package control

import (
	"fmt"
	"slices"

	"kserver/cluster/control/quorum"
	"kserver/cluster/metadata"
)

// LaggingReplicas says which of this broker's replicas are not in sync, or returns "" if all are. It ignores
// the replicas that a reassignment is adding, and those without a leader to copy from.
//
// If onlyOwnFault is true, it also ignores the partitions in which no follower is in sync. Their leader may
// be the slow node, and one slow leader must not make all of its followers fail their probes.
func (p *Plane) LaggingReplicas(onlyOwnFault bool) string {
	if n := laggingReplicas(p.Image(), p.cfg.Broker.NodeID, onlyOwnFault); n > 0 && p.cfg.Broker.Roles.Broker {
		return fmt.Sprintf("replicas of this broker that are not in sync: %d", n)
	}
	return ""
}

func laggingReplicas(image *metadata.MetadataImage, self int32, onlyOwnFault bool) (n int) {
	for t := range image.Topics() {
		for _, p := range t.Partitions {
			switch {
			case !slices.Contains(p.Replicas, self), slices.Contains(p.ISR, self), slices.Contains(p.Adding, self):
			case p.Leader == metadata.NoLeader, onlyOwnFault && len(p.ISR) < 2:
			default:
				n++
			}
		}
	}
	return n
}

// LaggingVoter says why this node is a voter that cannot vote yet, or returns "". A voter that has lost its
// disk does not vote until it has copied the metadata log.
func (p *Plane) LaggingVoter() string {
	if p.Quorum.observing() != nil {
		return ""
	}
	s := p.Quorum.raft.Status()
	if !s.Voting && slices.ContainsFunc(s.Voters, func(m quorum.MemberStatus) bool { return m.ID == p.cfg.Broker.NodeID }) {
		return "this voter is catching up with the metadata log"
	}
	return ""
}
