package elect

import (
	"slices"

	"kserver/cluster/control/evidence"
	"kserver/cluster/metadata"
	"kserver/internal/idset"
	"kserver/protocol"
)

var (
	errInMaintenance = protocol.Errorf(protocol.PreferredLeaderNotAvailable, "The preferred leader is in maintenance.")
	errNotDrained    = protocol.Errorf(protocol.PreferredLeaderNotAvailable, "A follower lacks records that were written with acks=1.")
)

// Preferred makes the preferred replica the leader, once the present one has drained the partition.
func (pl *Plan) Preferred(t *metadata.Topic, index int32) (metadata.Record, *protocol.Error) {
	pc := pl.change(t, index)
	if err := pc.electPreferred(); err != nil {
		return nil, err
	}
	if !pc.awaitHandOver(evidence.Optional) {
		return nil, errNotDrained
	}
	return pc.record(), nil
}

// PreferredIsReady reports whether Preferred needs nothing but the drain.
func (pl *Plan) PreferredIsReady(t *metadata.Topic, index int32) bool {
	return pl.change(t, index).electPreferred() == nil
}

// preferred returns the replica that should lead. While the leader is outside the topic's preferred racks, any replica in them will do.
func (pc *partitionChange) preferred() int32 {
	ids := pc.image.PreferredLeaders(&pc.Partition, metadata.LeaderRacks(pc.topic.Configs))
	best := pc.best(idset.Select(ids, func(id int32) bool { return slices.Contains(pc.ISR, id) }))
	if best == metadata.NoLeader || slices.Contains(ids, pc.Leader) {
		return ids[0]
	}
	return best
}

// electPreferred makes the preferred replica the leader. A partition without a leader takes any that has all records.
func (pc *partitionChange) electPreferred() *protocol.Error {
	const refused = protocol.PreferredLeaderNotAvailable
	preferred := pc.preferred()
	if pc.Leader == metadata.NoLeader && pc.elect() {
		return nil
	}
	switch d := pc.drawbacks(preferred); {
	case pc.Leader == preferred:
		return refusal(protocol.ElectionNotNeeded)
	case pc.Leader == metadata.NoLeader:
		return refusal(refused)
	case d&inMaintenance != 0:
		return errInMaintenance
	case d&(damaged|unusable) != 0:
		return protocol.Errorf(refused, "The preferred replica, on broker %d, is damaged.", preferred)
	case d&unreachable != 0:
		return protocol.Errorf(refused, "The other replicas cannot reach the preferred replica, on broker %d.", preferred)
	case d&withoutLogins != 0:
		return protocol.Errorf(refused, "Some clients cannot log in to the preferred replica, on broker %d.", preferred)
	case d == tooSlow:
		return protocol.Errorf(refused, "The preferred replica, on broker %d, is far slower than the others.", preferred)
	case d != 0:
		return protocol.Errorf(refused, "The disk of the preferred replica, on broker %d, is full or stalled.", preferred)
	case !slices.Contains(pc.ISR, preferred) || !pc.eligible(preferred):
		return refusal(refused)
	}
	pc.setLeader(preferred)
	return nil
}

// refusal returns an error with Kafka's default message.
func refusal(code protocol.ErrorCode) *protocol.Error {
	return protocol.Errorf(code, "%s", code.Message())
}
