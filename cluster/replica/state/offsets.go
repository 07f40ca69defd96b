package state

import (
	"math"
	"slices"

	"kserver/cluster/metadata"
	"kserver/internal/planted"
)

const notHeld = math.MaxInt64

// Advance raises the high watermark as far as possible, and reports whether it rose.
//
// A leader's high watermark is the lowest durable end offset among the in-sync replicas. It does not move while the ISR is
// smaller than minISR (min.insync.replicas), or while the controller may elect a replica that has left the ISR (KIP-966). A follower's is
// the leader's, capped at its own durable end offset.
func (r *Replication) Advance(minISR int) bool {
	at := min(r.durable, r.ceiling)
	if r.leading {
		if !r.EnoughInSync(minISR) || HasELR(r.partition) {
			return false
		}
		if !planted.Is(planted.LeaderCommitsAlone) {
			at = min(at, r.followersSynced())
		}
	}
	if at <= r.highWatermark {
		return false
	}
	r.highWatermark = at
	r.checkCommitted()
	return true
}

// followersSynced returns the lowest durable end offset among the followers that count for the high watermark.
func (r *Replication) followersSynced() int64 {
	end, followers := int64(math.MaxInt64), r.followers()
	for i := range followers {
		if f := &followers[i]; f.counts() {
			end = min(end, f.end)
		}
	}
	return end
}

// HighWatermark returns the offset (exclusive) up to which the writes with acks=all are due, as of the last Advance.
func (r *Replication) HighWatermark() int64 { return r.highWatermark }

// Durable returns the log's durable end offset.
func (r *Replication) Durable() int64 { return r.durable }

// Acknowledgeable returns the offset (exclusive) up to which the writes with acks=1 are due, or, on a follower, the syncs.
// secure says that the controller will not replace this leader unasked: it has the lease, and its disk does not stall. Any other
// leader, and one that drains, acknowledges only what each of its successors has.
func (r *Replication) Acknowledgeable(secure bool) int64 {
	end := r.durable
	if r.leading {
		end = min(end, r.ceiling)
	}
	if r.asLeader == nil || (secure && r.asLeader.drain == nil) {
		return end
	}
	for f := range r.successors {
		end = min(end, max(f.end, r.highWatermark))
	}
	return end
}

// Hold keeps a leader from acknowledging or exposing the records from an offset on, until Resume.
func (r *Replication) Hold(offset int64) {
	if r.leading {
		r.ceiling = offset
	}
}

// Resume ends a Hold.
func (r *Replication) Resume() { r.Hold(notHeld) }

// EnoughInSync reports whether acks=all can be served: the ISR has at least min.insync.replicas
// members, or contains all replicas.
func (r *Replication) EnoughInSync(minISR int) bool {
	return len(r.partition.ISR) >= min(minISR, len(r.partition.Replicas))
}

// HasELR reports whether a replica outside the ISR may be elected. Kafka's controller also keeps
// brokers in the ELR that a reassignment has removed; those cannot be elected.
func HasELR(p *metadata.Partition) bool {
	return slices.ContainsFunc(p.ELR, func(id int32) bool { return slices.Contains(p.Replicas, id) })
}

// HighWatermarkStale reports whether the high watermark may still be lower than one that a previous leader exposed.
func (r *Replication) HighWatermarkStale() bool {
	return r.asLeader != nil && r.asLeader.epochStart > r.highWatermark && !planted.Is(planted.LatestTooEarly)
}

// FullyReplicated reports whether every assigned replica has all committed records. A follower also
// needs the leader's confirmation, because its metadata may be older than the high watermark it has
// received.
func (r *Replication) FullyReplicated() bool {
	return r.partition != nil && len(r.partition.ISR) == len(r.partition.Replicas) && (r.leading || r.leaderHasFullISR)
}

// ReplicatedTo returns the high watermark when all replicas were last in sync, or 0 if this broker has not led ever
// since. They all had the records below it, and compaction has removed no tombstone from there on.
func (r *Replication) ReplicatedTo() int64 {
	switch {
	case r.FullyReplicated():
		return r.highWatermark
	case r.asLeader != nil:
		return r.asLeader.replicatedTo
	}
	return 0
}

// AllEndAt reports whether this broker leads, and every replica that can be elected has exactly its log, which ends at end.
func (r *Replication) AllEndAt(end int64) bool {
	// A follower that has not fetched in this epoch may have further records from an earlier one.
	return r.leading && r.highWatermark == end && !HasELR(r.partition) && r.followersSynced() >= end
}
