package elect

import (
	"slices"

	"kserver/cluster/metadata"
	"kserver/internal/idset"
	"kserver/protocol"
)

// minISR returns the size of the ISR that the partition needs to commit records. A controller without a setting
// never asks for more than the broker of a replica does, because an ELR keeps the leader from committing.
func (pc *partitionChange) minISR() int {
	setting := pc.plan.settings.MinISR(pc.image, pc.topic)
	commitsAlone := func(id int32) bool {
		b, registered := pc.image.Broker(id)
		return registered && b.DeclaredMinISR() == 1
	}
	if setting == 0 && slices.ContainsFunc(pc.Replicas, commitsAlone) {
		return 1
	}
	return min(pc.MinISR(setting), pc.Factor())
}

// strictestMinISR returns the highest min.insync.replicas that any node applies to the partition.
func (pc *partitionChange) strictestMinISR() int {
	return pc.MinISR(pc.plan.settings.StrictestMinISR(pc.image, pc.topic))
}

// AlterISR sets the ISR that the leader proposes, and also returns the partition's next state. epochs has the broker
// epoch in which each member has caught up, or -1.
func (pl *Plan) AlterISR(t *metadata.Topic, index int32, isr []int32, epochs []int64,
	recoveryState int8) (metadata.Record, *metadata.Partition, *protocol.Error) {
	pc := pl.change(t, index)
	for i, id := range isr {
		switch b, _ := pl.Image.Broker(id); {
		case !slices.Contains(pc.Replicas, id) || slices.Contains(isr[:i], id):
			return nil, nil, &protocol.Error{Code: protocol.InvalidRequest}
		case !pc.eligible(id),
			epochs[i] >= 0 && epochs[i] != b.Epoch, // its broker has restarted, and may have lost its disk (KIP-903)
			!slices.Contains(pc.ISR, id) && (pc.drawbacks(id)&onStalledDisk != 0 || pc.refusesSlow(id, isr)):
			return nil, nil, &protocol.Error{Code: protocol.IneligibleReplica}
		}
	}
	pc.ISR, pc.RecoveryState = isr, recoveryState
	change := pc.record()
	if change != nil {
		pc.PartitionEpoch++
	}
	if pc.startsEpoch() {
		pc.LeaderEpoch++
	}
	return change, &pc.Partition, nil
}

// DropFollowers removes followers that cannot append from their ISRs, so that producers need not wait for
// replica.lag.time.max.ms. The followers of idle partitions stay in sync, however full their disk is.
func (pl *Plan) DropFollowers(broker int32, followers []metadata.LogEnd) (records []metadata.Record) {
	seen := map[metadata.PartitionID]bool{}
	for _, f := range followers {
		t, p, ok := pl.Image.Replica(metadata.ReplicaID{PartitionID: f.PartitionID, Broker: broker})
		if !ok || seen[f.PartitionID] || p.LeaderEpoch != f.LeaderEpoch || p.Leader == broker || p.Leader == metadata.NoLeader {
			continue
		}
		seen[f.PartitionID] = true
		pc := pl.change(t, f.Index)
		pc.ISR = idset.Without(pc.ISR, broker)
		records = pc.appendTo(records)
	}
	return records
}

// dropSlow removes the slow followers from the ISR, if enough of its members have no drawback at all.
func (pc *partitionChange) dropSlow() {
	if len(pc.plan.evidence.Slow()) == 0 || pc.Leader == metadata.NoLeader {
		return
	}
	sound := pc.Partition
	sound.ISR = idset.Select(pc.ISR, func(id int32) bool { return pc.drawbacks(id) == 0 })
	minISR := pc.strictestMinISR()
	pc.keepInISR(func(id int32) bool {
		return id == pc.Leader || !pc.plan.evidence.Slow().Excludes(pc.image, pc.id(), &sound, id, minISR)
	})
}

// refusesSlow reports whether a replica is too slow to join the ISR, which the leader proposes as isr.
func (pc *partitionChange) refusesSlow(id int32, isr []int32) bool {
	proposed := pc.Partition
	proposed.ISR = isr
	return pc.plan.evidence.Slow().Has(id) &&
		pc.plan.evidence.Slow().Excludes(pc.image, pc.id(), &proposed, id, pc.strictestMinISR())
}
