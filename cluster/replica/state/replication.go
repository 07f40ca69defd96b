package state

import (
	"slices"

	"kserver/cluster/metadata"
	"kserver/cluster/replica/purgatory"
)

// Replication is one broker's view of a partition's replicas. The zero value has no role yet. It is not safe for concurrent use.
type Replication struct {
	// since is the first leader epoch of this broker's uninterrupted leadership. Everything it has
	// appended since then is still in its log.
	since   int32
	leading bool
	// replaced is set if this broker was the previous leader.
	replaced bool
	// leaderHasFullISR is set if the leader's last fetch response in this epoch reported a full ISR.
	leaderHasFullISR bool
	// leaderDamaged is set if the leader's last fetch response in this epoch reported corrupt records.
	leaderDamaged bool
	// partition is the state from the metadata, or from a newer AlterPartition response. It is nil until the replica has a role.
	partition *metadata.Partition

	// durable is the log's durable end offset.
	durable int64
	// highWatermark never rises above durable. Only Loaded and Truncated lower it.
	highWatermark int64
	// ceiling is the offset that the high watermark may not rise above. For a leader it is that of its Hold, or notHeld. For a
	// follower it is the leader's high watermark as last received in this epoch, or 0.
	ceiling int64

	asLeader *leaderState // nil when this broker does not lead, or has the only replica
}

// leaderState holds a leader's view of its followers. A partition with one replica needs none.
type leaderState struct {
	// epochStart is the log end offset when the leader epoch began, or when the first follower was
	// assigned; -1 while the log is not loaded. A follower must reach it to be sure to have everything
	// that previous leaders committed.
	epochStart int64
	followers  []follower // in the order of the assignment
	// proposing is set while an ISR change is in flight to the controller.
	proposing bool
	// reviewDue is set while a timer for the next ISR review is pending.
	reviewDue bool
	// unreplicated is the end offset of the last append with acks=0 or acks=1.
	unreplicated int64
	// replicatedTo is the result of ReplicatedTo before the last change of the partition.
	replicatedTo int64
	// drain is set while the leader is about to hand over.
	drain   *drain
	waiters Waiters
}

// Waiters are the requests that only a leader with followers has. The state never looks at them. It holds them for its owner so that
// other partitions need no memory for them, and drops them with its followers.
type Waiters struct {
	// Deletions wait for the low watermark. Syncs wait for the leader's own sync, and are also dropped with its epoch.
	Deletions, Syncs purgatory.OffsetQueue
}

// Waiters returns nil unless HasFollowers.
func (r *Replication) Waiters() *Waiters {
	if r.asLeader == nil {
		return nil
	}
	return &r.asLeader.waiters
}

// Lead makes this broker, which is to.Leader, the leader, or updates the state of an existing leader. end is the log end
// offset, -1 if not known yet; now is in ms.
func (r *Replication) Lead(to *metadata.Partition, end, now int64) {
	defer r.check()
	sameEpoch := r.LeadsIn(to.LeaderEpoch)
	// An AlterPartition response may already have delivered this partition epoch, with the ISR but
	// without the replicas.
	sameState := sameEpoch && r.partition.PartitionEpoch == to.PartitionEpoch
	if !r.leading {
		r.since, r.ceiling = to.LeaderEpoch, notHeld
	}
	before := r.asLeader
	if before == nil {
		before = &leaderState{epochStart: end}
	} else if !sameEpoch {
		before = &leaderState{epochStart: end, unreplicated: before.unreplicated, waiters: Waiters{Deletions: before.waiters.Deletions}}
	}
	replicatedTo := r.ReplicatedTo()
	r.partition, r.leading, r.asLeader = to, true, nil
	if len(to.Replicas) == 1 {
		return
	}
	r.asLeader = &leaderState{
		epochStart: before.epochStart, proposing: before.proposing && sameState,
		unreplicated: before.unreplicated, drain: before.drain, replicatedTo: replicatedTo, waiters: before.waiters,
	}
	for _, id := range to.Replicas {
		if id == to.Leader {
			continue
		}
		inSync := slices.Contains(to.ISR, id)
		f := follower{id: id, epoch: -1, end: -1, next: -1, start: -1}
		if known := before.find(id); known != nil {
			if f = *known; f.inSync {
				f.rejected = 0
			}
			f.joining, f.awaited = f.joining && sameState, f.awaited && sameState
		} else if inSync {
			f.caughtUp = now // give it the full lag time for its first fetch
		}
		f.inSync = inSync
		r.asLeader.followers = append(r.asLeader.followers, f)
	}
}

// Follow makes this broker a follower in a new leader epoch. The partition may have no leader.
func (r *Replication) Follow(to *metadata.Partition) {
	defer r.check()
	*r = Replication{partition: to, replaced: r.leading, durable: r.durable, highWatermark: r.highWatermark}
}

// Update applies a metadata change within the same leader epoch to a follower.
func (r *Replication) Update(to *metadata.Partition) {
	defer r.check()
	r.partition = to
}

// Loaded sets the offsets after the log was loaded.
func (r *Replication) Loaded(end, durable, highWatermark int64) {
	defer r.check()
	if r.asLeader != nil && r.asLeader.epochStart < 0 {
		r.asLeader.epochStart = end
	}
	r.durable, r.highWatermark = durable, highWatermark
}

// Synced sets the log's durable end offset.
func (r *Replication) Synced(durable int64) { r.durable = durable }

// Truncated sets the offsets after the log was truncated.
func (r *Replication) Truncated(durable, highWatermark int64) {
	r.durable, r.highWatermark = durable, highWatermark
	if !r.leading {
		r.ceiling = min(r.ceiling, highWatermark)
	}
}

// Restored records that the leader of epoch has filled its log up to end from the bucket. Earlier leaders have committed
// those records, so its epoch begins after them.
func (r *Replication) Restored(epoch int32, end int64) {
	if r.HasFollowers() && r.LeadsIn(epoch) {
		r.asLeader.epochStart = end
	}
}

// LeaderResponded takes the high watermark from a fetch response of the leader of epoch. It reports whether this broker still
// follows in that epoch.
func (r *Replication) LeaderResponded(epoch int32, highWatermark int64, fullISR bool) bool {
	if !r.followsIn(epoch) {
		return false
	}
	r.ceiling, r.leaderHasFullISR, r.leaderDamaged = highWatermark, fullISR, false
	return true
}

// LeaderIsDamaged records that the leader of epoch cannot supply the records that this follower needs next.
func (r *Replication) LeaderIsDamaged(epoch int32) {
	if r.followsIn(epoch) {
		r.leaderDamaged = true
	}
}

// StuckAtDamage reports whether LeaderIsDamaged was the last thing that this broker heard from its leader.
func (r *Replication) StuckAtDamage() bool { return r.leaderDamaged }

// Partition returns the state from the metadata, or from a newer AlterPartition response. It is nil until the replica has a role.
func (r *Replication) Partition() *metadata.Partition { return r.partition }

// Leads reports whether this broker is the leader.
func (r *Replication) Leads() bool { return r.leading }

// LeadsIn reports whether this broker is the leader, in the given leader epoch.
func (r *Replication) LeadsIn(epoch int32) bool { return r.leading && r.partition.LeaderEpoch == epoch }

// LeadsSince reports whether this broker has led without a break since an append in epoch. Otherwise the log may have been
// truncated, and another record may be at that offset.
func (r *Replication) LeadsSince(epoch int32) bool { return r.leading && epoch >= r.since }

// WasReplaced reports whether this follower was the previous leader.
func (r *Replication) WasReplaced() bool { return r.replaced }

// HasFollowers reports whether this broker leads a partition with several replicas.
func (r *Replication) HasFollowers() bool { return r.asLeader != nil }

func (r *Replication) followsIn(epoch int32) bool {
	return !r.leading && r.partition.LeaderEpoch == epoch
}
