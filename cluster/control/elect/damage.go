package elect

import (
	"kserver/cluster/metadata"
	"kserver/internal/idset"
)

// AfterDamagedLeader returns the replica that should take over from a damaged leader, or else that leader. Another damaged
// replica takes over only if it is of more use. A member of the ELR takes over only from a log that cannot be
// opened, because it cannot catch up with such a leader.
func (pl *Plan) AfterDamagedLeader(t *metadata.Topic, index int32, cannotOpen bool, ofMoreUse func(id int32) bool) int32 {
	pc := pl.change(t, index)
	better := func(id int32) bool {
		d := pc.drawbacks(id)
		return id != pc.Leader && d&(unusable|onStalledDisk) == 0 && (d&damaged == 0 || cannotOpen || ofMoreUse(id))
	}
	leader := pc.best(idset.Select(pc.ISR, better))
	if leader == metadata.NoLeader && cannotOpen {
		leader = pc.best(idset.Select(pc.completeELR(), better))
	}
	if leader == metadata.NoLeader {
		return pc.Leader
	}
	return leader
}

// NewEpoch starts a leader epoch with the given leader, from the ISR or the ELR. Replicas that are to be fetched again leave both.
func (pl *Plan) NewEpoch(t *metadata.Topic, index, leader int32, refetched ...int32) metadata.Record {
	pc := pl.change(t, index)
	pc.setLeader(leader)
	pc.newEpoch()
	for _, id := range refetched {
		pc.disqualify(id)
	}
	return pc.record()
}
