package replica

import (
	"math"
	"slices"

	"kserver/cluster/metadata"
	"kserver/cluster/purgatory"
	"kserver/internal/planted"
	"kserver/protocol"
)

// replication is what this broker knows of a partition's replicas, and what follows from it: how far
// records are committed, and who is in sync. It is a pure state: methods are events, and it has no
// lock, clock, log or goroutine.
//
//	highWatermark <= durable
//
// A leader's high watermark is the least durable end of the in-sync replicas; a follower's is the
// leader's, as far as its own log is durable. It rises only, but for truncated.
type replication struct {
	self    int32
	minISR  int32
	leading bool
	// replaced: this broker was the leader before the present one.
	replaced bool
	// leaderHasAll: the leader's last fetch response in this epoch said that all replicas are in sync.
	leaderHasAll bool
	// since is the leader epoch from which on this broker has led without a break. What it appended
	// since then is in its log.
	since int32
	// partition is what the metadata says, or what the controller has answered since.
	partition *metadata.Partition

	durable       int64
	highWatermark int64
	// leaderMark is the high watermark that the leader told this follower.
	leaderMark int64

	others *others // nil when this broker does not lead, or has the only replica
}

// others is what a leader knows of the other replicas. Most partitions of a single node have none.
type others struct {
	// begin is the log end when the leader epoch began, or when the first follower was assigned; -1
	// while the log is not loaded. Only who has all up to there has what the leaders before have
	// committed.
	begin     int64
	followers []follower // in the order of the assignment
	// changing: the controller has been asked for another ISR, and the answer is due.
	changing bool
	// reviewDue: a timer will look at the followers.
	reviewDue bool
	// deletions wait for the low watermark, see Partition.DeleteRecords.
	deletions purgatory.OffsetQueue
}

// follower is what a leader knows of another replica.
type follower struct {
	id int32
	// epoch is the broker epoch of its last fetch (KIP-903), -1 before the first.
	epoch int64
	// end is up to where it has the log, durably: the offset that it fetched last; -1 before the first.
	end int64
	// start is where its log begins, -1 for not known.
	start int64
	// caughtUp is the last time (ms) at which it had all that was in the leader's log.
	caughtUp int64
	// The leader's log end at the last fetch, and when that was.
	leaderEnd, fetched int64
	inSync             bool // in the ISR
	// joining: the controller was asked to add it to the ISR, and may have done so.
	joining bool
	// awaited: it is about to catch up, and the high watermark waits for it. Else it would be behind
	// for as long as clients write.
	awaited bool
}

// counts reports whether the high watermark depends on the follower.
func (f *follower) counts() bool {
	return f.inSync || f.joining && !planted.Is(planted.JoinerNotAwaited) || f.awaited
}

// lead makes this broker the leader, or tells the leader what has changed. end is the log end, -1
// while that is not known; now is in ms.
func (r *replication) lead(to *metadata.Partition, end, now int64) {
	sameEpoch := r.leading && r.partition.LeaderEpoch == to.LeaderEpoch
	// The controller's answer has told the leader the ISR of this state before, but not the replicas.
	sameState := sameEpoch && r.partition.PartitionEpoch == to.PartitionEpoch
	if !r.leading {
		r.since = to.LeaderEpoch
	}
	before := r.others
	if before == nil {
		before = &others{begin: end}
	} else if !sameEpoch {
		before = &others{begin: end, deletions: before.deletions}
	}
	r.partition, r.leading, r.others = to, true, nil
	if len(to.Replicas) == 1 {
		return
	}
	r.others = &others{begin: before.begin, deletions: before.deletions, changing: before.changing && sameState}
	for _, id := range to.Replicas {
		if id == r.self {
			continue
		}
		f := follower{id: id, epoch: -1, end: -1, start: -1, inSync: slices.Contains(to.ISR, id)}
		if known := before.find(id); known != nil {
			inSync := f.inSync
			f = *known
			f.inSync, f.joining, f.awaited = inSync, f.joining && sameState, f.awaited && sameState
		} else if f.inSync {
			f.caughtUp = now // it has a while to fetch
		}
		r.others.followers = append(r.others.followers, f)
	}
}

// find returns what is known of a replica, nil if that is nothing.
func (o *others) find(id int32) *follower {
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

// follow makes this broker a follower, or one that has no leader to follow.
func (r *replication) follow(to *metadata.Partition) {
	*r = replication{
		self: r.self, minISR: r.minISR, partition: to, replaced: r.leading,
		durable: r.durable, highWatermark: r.highWatermark,
	}
}

// loaded tells the offsets of a log that was not known so far.
func (r *replication) loaded(end, durable, highWatermark int64) {
	if r.others != nil && r.others.begin < 0 {
		r.others.begin = end
	}
	r.durable, r.highWatermark = durable, highWatermark
}

// truncated tells the offsets of a log that was cut back.
func (r *replication) truncated(durable, highWatermark int64) {
	r.durable, r.highWatermark = durable, highWatermark
	r.leaderMark = min(r.leaderMark, highWatermark)
}

// begin is the log end when this broker came to lead, 0 when it has the only replica.
func (r *replication) begin() int64 {
	if r.others == nil {
		return 0
	}
	return r.others.begin
}

// enoughInSync reports whether acks=all may be promised: the in-sync replicas are at least
// min.insync.replicas, or all there are.
func (r *replication) enoughInSync() bool {
	return len(r.partition.ISR) >= min(int(r.minISR), len(r.partition.Replicas))
}

// fullyReplicated reports whether every assigned replica has all that is committed. A follower also
// needs the leader's word, because its metadata may be older than the high watermark that it has heard.
func (r *replication) fullyReplicated() bool {
	return r.partition != nil && len(r.partition.ISR) == len(r.partition.Replicas) && (r.leading || r.leaderHasAll)
}

// advance raises the high watermark as far as it may be, and reports whether it has risen. It stands
// still while fewer replicas are in sync than min.insync.replicas, and while the controller may have
// another replica lead that left the ISR (KIP-966).
func (r *replication) advance() bool {
	at := min(r.durable, r.leaderMark)
	if r.leading {
		if !r.enoughInSync() || hasELR(r.partition) {
			return false
		}
		at = r.durable
		if r.others != nil && !planted.Is(planted.LeaderCommitsAlone) {
			at = min(at, r.others.synced())
		}
	}
	if at <= r.highWatermark {
		return false
	}
	r.highWatermark = at
	return true
}

// hasELR reports whether a replica outside the ISR may be elected. Kafka's controller also keeps brokers
// in the ELR that a reassignment has removed, and those may not.
func hasELR(p *metadata.Partition) bool {
	return slices.ContainsFunc(p.ELR, func(id int32) bool { return slices.Contains(p.Replicas, id) })
}

// synced is up to where all who count for the high watermark have the log.
func (o *others) synced() int64 {
	end := int64(math.MaxInt64)
	for i := range o.followers {
		if f := &o.followers[i]; f.counts() {
			end = min(end, f.end)
		}
	}
	return end
}

// fetched notes a follower's fetch from an offset. It has synced all before it, from start on. end is
// the leader's log end, now the time in ms.
func (r *replication) fetched(id int32, epoch, start, offset, end, now int64) *protocol.Error {
	f := r.others.find(id)
	if f == nil { // a reassignment that this broker has not heard of
		return errUnknownEpoch
	}
	if epoch >= 0 && epoch < f.epoch { // of before a restart
		return errNotLeader
	}
	hadAll := f.end >= 0 && offset >= f.leaderEnd // that was there at its last fetch
	switch {
	case offset >= end:
		f.caughtUp = max(f.caughtUp, now)
	case hadAll:
		f.caughtUp = max(f.caughtUp, f.fetched)
	}
	f.awaited = hadAll && now-f.fetched < awaitFollower.Milliseconds() && !f.inSync && !f.joining
	f.epoch, f.start, f.end, f.leaderEnd, f.fetched = epoch, start, offset, end, now
	return nil
}
