package elect

import (
	"fmt"
	"slices"

	"kserver/cluster/metadata"
	"kserver/internal/idset"
	"kserver/internal/planted"
)

// assertInvariants panics if a completed change breaks a rule that holds for every intent. It does not judge what the
// change leaves alone, which another controller may have written.
func (pc *partitionChange) assertInvariants() {
	assert := func(holds bool, rule string) {
		if !holds && !planted.Is(planted.AnyoneLeads) {
			panic(fmt.Sprintf("elect: %s-%d changes from %+v to %+v, but %s", pc.topic.Name, pc.index, *pc.old, pc.Partition, rule))
		}
	}
	within := func(ids []int32, lists ...[]int32) bool {
		return len(idset.Without(ids, slices.Concat(lists...)...)) == 0
	}
	assert(within(pc.ISR, pc.Replicas), "the ISR has only replicas")
	assert(within(pc.ELR, pc.old.ISR, pc.old.ELR), "a replica enters the ELR only from the ISR")
	assert(within(pc.ELR, idset.Without(pc.ELR, pc.ISR...)), "no replica is in both the ISR and the ELR")
	assert(pc.Leader == metadata.NoLeader || slices.Contains(pc.ISR, pc.Leader), "the leader is in the ISR")
	if pc.Leader == metadata.NoLeader || pc.Leader == pc.old.Leader {
		return
	}
	_, compared := pc.plan.witnessed[pc.id()]
	complete := within([]int32{pc.Leader}, pc.old.ISR, pc.plan.change(pc.topic, pc.index).completeELR())
	assert(pc.eligible(pc.Leader), "a new leader is running")
	assert(complete || compared || pc.reassigned, "a new leader is complete, or has won a comparison")
}
