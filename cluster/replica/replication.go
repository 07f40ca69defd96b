package replica

import (
	"math"
	"slices"

	"kserver/cluster/metadata"
	"kserver/cluster/replica/purgatory"
	"kserver/internal/planted"
	"kserver/protocol"
)

// replication holds this broker's view of a partition's replicas, and derives the high watermark and
// the ISR from it. It is a pure state machine: its methods are events, and it has no lock, clock, log
// or goroutine.
//
//	highWatermark <= durable
//
// A leader's high watermark is the lowest durable end offset among the in-sync replicas. A follower's
// is the leader's, capped at its own durable end offset. Only truncated lowers it.
type replication struct {
	self    int32
	minISR  int32
	leading bool
	// replaced is set if this broker was the previous leader.
	replaced bool
	// leaderHasFullISR is set if the leader's last fetch response in this epoch reported a full ISR.
	leaderHasFullISR bool
	// leaderDamaged is set if the leader's last fetch response in this epoch reported corrupt records.
	leaderDamaged bool
	// since is the first leader epoch of this broker's uninterrupted leadership. Everything it has
	// appended since then is still in its log.
	since int32
	// partition is the state from the metadata, or from a newer AlterPartition response.
	partition *metadata.Partition

	durable       int64
	highWatermark int64
	// ceiling limits the high watermark. On a follower it is the one last received from the leader, and on a leader the offset of
	// Partition.Hold, or noCeiling.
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
	// replicatedTo is the result of replication.replicatedTo before the last change of the partition.
	replicatedTo int64
	// drain is set while the leader is about to hand over.
	drain *drain
	// deletions wait for the low watermark, see Partition.DeleteRecords.
	deletions purgatory.OffsetQueue
	// syncWatchers wait for the leader's durable end offset, see Partition.WatchSync.
	syncWatchers purgatory.OffsetQueue
}

// follower holds a leader's view of one follower.
type follower struct {
	id int32
	// epoch is the broker epoch of its last fetch (KIP-903), -1 before the first.
	epoch int64
	// end is its durable end offset, which is its last fetch offset; -1 before the first fetch. next is
	// the offset from which it reads. That is higher while it fetches and syncs at once.
	end, next int64
	// start is its log start offset, -1 if unknown.
	start int64
	// caughtUp is the last time (ms) at which it had the leader's whole log.
	caughtUp int64
	// leaderEnd is the leader's log end offset at the last fetch, and fetched the time (ms) of that fetch.
	// While next is above end, they stay until the follower has synced up to leaderEnd.
	leaderEnd, fetched int64
	// timed is the last leaderEnd whose confirmation was measured.
	timed int64
	// rejected is the last time (ms) at which the controller refused an ISR that it was to join, or 0.
	rejected int64
	// sends counts the reads for the follower since next last changed.
	sends uint32
	// refused is set if a read at that offset has found damaged records.
	refused bool
	inSync  bool // in the ISR
	// joining is set if the controller was asked to add the follower to the ISR, and may have done so.
	joining bool
	// awaited is set if the follower is about to catch up, so the high watermark waits for it.
	// Otherwise it would never reach the high watermark while clients keep writing.
	awaited bool
}

// counts reports whether the high watermark depends on the follower.
func (f *follower) counts() bool {
	return f.inSync || f.joining && !planted.Is(planted.JoinerNotAwaited) || f.awaited
}

// confirms reports whether a follower has just synced the records that it was sent at the time fetched.
func (f *follower) confirms(synced, next int64) bool {
	return f.end >= 0 && f.end < min(synced, f.leaderEnd) && synced >= min(next, f.leaderEnd)
}

// reported records a sync report. It is not ordered with the fetches, so it counts only for a follower that the
// high watermark waits for. Any other may have truncated its log since.
func (f *follower) reported(epoch, synced int64) {
	if epoch == f.epoch && f.counts() {
		f.end = max(f.end, synced)
	}
}

// lead makes this broker the leader, or updates the state of an existing leader. end is the log end
// offset, -1 if not known yet; now is in ms.
func (r *replication) lead(to *metadata.Partition, end, now int64) {
	sameEpoch := r.leading && r.partition.LeaderEpoch == to.LeaderEpoch
	// An AlterPartition response may already have delivered this partition epoch, with the ISR but
	// without the replicas.
	sameState := sameEpoch && r.partition.PartitionEpoch == to.PartitionEpoch
	if !r.leading {
		r.since, r.ceiling = to.LeaderEpoch, noCeiling
	}
	before := r.asLeader
	if before == nil {
		before = &leaderState{epochStart: end}
	} else if !sameEpoch {
		before = &leaderState{epochStart: end, deletions: before.deletions, unreplicated: before.unreplicated}
	}
	replicatedTo := r.replicatedTo()
	r.partition, r.leading, r.asLeader = to, true, nil
	if len(to.Replicas) == 1 {
		return
	}
	r.asLeader = &leaderState{
		epochStart: before.epochStart, deletions: before.deletions, proposing: before.proposing && sameState,
		unreplicated: before.unreplicated, drain: before.drain, syncWatchers: before.syncWatchers, replicatedTo: replicatedTo,
	}
	for _, id := range to.Replicas {
		if id == r.self {
			continue
		}
		f := follower{id: id, epoch: -1, end: -1, next: -1, start: -1, inSync: slices.Contains(to.ISR, id)}
		if known := before.find(id); known != nil {
			inSync := f.inSync
			if f = *known; f.inSync {
				f.rejected = 0
			}
			f.inSync, f.joining, f.awaited = inSync, f.joining && sameState, f.awaited && sameState
		} else if f.inSync {
			f.caughtUp = now // give it the full lag time for its first fetch
		}
		r.asLeader.followers = append(r.asLeader.followers, f)
	}
}

// find returns the follower with the given id, or nil.
func (o *leaderState) find(id int32) *follower {
	if o == nil {
		return nil
	}
	for i := range o.followers {
		if o.followers[i].id == id {
			return &o.followers[i]
		}
	}
	return nil
}

// follow makes this broker a follower. The partition may have no leader.
func (r *replication) follow(to *metadata.Partition) {
	*r = replication{
		self: r.self, minISR: r.minISR, partition: to, replaced: r.leading,
		durable: r.durable, highWatermark: r.highWatermark,
	}
}

// loaded sets the offsets after the log was loaded.
func (r *replication) loaded(end, durable, highWatermark int64) {
	if r.asLeader != nil && r.asLeader.epochStart < 0 {
		r.asLeader.epochStart = end
	}
	r.durable, r.highWatermark = durable, highWatermark
}

// truncated sets the offsets after the log was truncated.
func (r *replication) truncated(durable, highWatermark int64) {
	r.durable, r.highWatermark = durable, highWatermark
	if !r.leading {
		r.ceiling = min(r.ceiling, highWatermark)
	}
}

// epochStartOffset returns the log end offset at the start of the leader epoch, or 0 if there are no
// followers.
func (r *replication) epochStartOffset() int64 {
	if r.asLeader == nil {
		return 0
	}
	return r.asLeader.epochStart
}

// enoughInSync reports whether acks=all can be served: the ISR has at least min.insync.replicas
// members, or contains all replicas.
func (r *replication) enoughInSync() bool {
	return len(r.partition.ISR) >= min(int(r.minISR), len(r.partition.Replicas))
}

// fullyReplicated reports whether every assigned replica has all committed records. A follower also
// needs the leader's confirmation, because its metadata may be older than the high watermark it has
// received.
func (r *replication) fullyReplicated() bool {
	return r.partition != nil && len(r.partition.ISR) == len(r.partition.Replicas) && (r.leading || r.leaderHasFullISR)
}

// replicatedTo returns the high watermark when all replicas were last in sync, or 0 if this broker has not led ever
// since. They all had the records below it, and compaction has removed no tombstone from there on.
func (r *replication) replicatedTo() int64 {
	switch {
	case r.fullyReplicated():
		return r.highWatermark
	case r.asLeader != nil:
		return r.asLeader.replicatedTo
	}
	return 0
}

// advance raises the high watermark as far as possible, and reports whether it rose. The high
// watermark does not move while the ISR is smaller than min.insync.replicas, or while the controller
// may elect a replica that has left the ISR (KIP-966).
func (r *replication) advance() bool {
	at := min(r.durable, r.ceiling)
	if r.leading {
		if !r.enoughInSync() || hasELR(r.partition) {
			return false
		}
		if r.asLeader != nil && !planted.Is(planted.LeaderCommitsAlone) {
			at = min(at, r.asLeader.synced())
		}
	}
	if at <= r.highWatermark {
		return false
	}
	r.highWatermark = at
	return true
}

// hasELR reports whether a replica outside the ISR may be elected. Kafka's controller also keeps
// brokers in the ELR that a reassignment has removed; those cannot be elected.
func hasELR(p *metadata.Partition) bool {
	return slices.ContainsFunc(p.ELR, func(id int32) bool { return slices.Contains(p.Replicas, id) })
}

// synced returns the lowest durable end offset among the followers that count for the high watermark.
func (o *leaderState) synced() int64 {
	end := int64(math.MaxInt64)
	for i := range o.followers {
		if f := &o.followers[i]; f.counts() {
			end = min(end, f.end)
		}
	}
	return end
}

// fetched records a follower's fetch at offset: the follower has synced the records from start up to
// offset, and reads from next. end is the leader's log end offset, and now is in ms.
func (r *replication) fetched(id int32, epoch, start, offset, next, end, now int64) *protocol.Error {
	f := r.asLeader.find(id)
	if f == nil { // this broker has not seen the reassignment yet
		return errUnknownEpoch
	}
	if epoch >= 0 && epoch < f.epoch { // sent before the follower restarted
		return errNotLeader
	}
	if next != f.next {
		f.sends, f.refused = 0, false
	}
	offset = max(offset, min(f.end, next))        // a sync report may be newer than the fetch
	hadAll := f.end >= 0 && offset >= f.leaderEnd // the follower has all records that the leader had at the previous fetch
	switch {
	case offset >= end:
		f.caughtUp = max(f.caughtUp, now)
	case hadAll:
		f.caughtUp = max(f.caughtUp, f.fetched)
	}
	if offset == next || offset >= f.leaderEnd {
		f.awaited = hadAll && now-f.fetched < followerWait.Milliseconds() && !f.inSync && !f.joining
		f.leaderEnd, f.fetched = end, now
	}
	f.epoch, f.start, f.end, f.next = epoch, start, offset, next
	return nil
}
