package link

import (
	"errors"
	"fmt"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/internal/clock"
	"kserver/protocol/operations"
)

// partition is a partition of a mirror, while this broker leads it in one epoch.
type partition struct {
	id    metadata.PartitionID
	log   *replica.Mirror
	epoch int32
	of    *mirror
	// wanted is true while the metadata asks this broker to copy the partition.
	wanted bool

	route    route
	origin   origin
	misses   int  // consecutive responses in which the source lacks it
	fetching bool // a fetcher has it; only that fetcher clears this
	// follower is the broker that the source's leader prefers, or metadata.NoLeader. The partition has left the last one at leftFollower.
	follower     int32
	leftFollower time.Time
	// lacksMarker means that a transaction is open here which the source has ended.
	lacksMarker bool
	// sourceEpoch is the leader epoch of the last route that it had.
	sourceEpoch int32
	// apart asks for a fetcher without traffic, whose responses cannot lack the space for it; see cursor.idle.
	apart   bool
	problem error
	retryAt time.Time
	// throttledMs is the end of the last pause that a quota of the source has demanded.
	throttledMs int64
	backoff     clock.Backoff

	// seen is the latest end of the source, and goal the oldest that the high watermark has not reached.
	seen, goal sighting
	// currentMs is the time of the last goal that it has reached. emptyMs is the last time at which the log was seen empty.
	currentMs, emptyMs int64
	storedEnd          int64 // from metadata.MetadataImage.MirrorEnds, until the loaded log has been compared with it
	openTxns           int
	wasShort           bool // as in cursor
	// history is what this leader knows, and stored what the metadata has.
	history, stored metadata.MirrorHistory

	forwarding forwarding
	// deniedUntil is deniedFor after the source has last refused the link's user a write.
	deniedUntil time.Time

	settled    operations.MirrorState // the last state in which replica.Mirror.Settled held
	inspecting bool
}

// sighting says that the source had no records from the offset end on, at a time in Unix milliseconds. It is zero for none.
type sighting struct{ end, ms int64 }

func newPartition(id metadata.PartitionID, hosted *replica.Partition, epoch int32, currentMs int64) *partition {
	return &partition{
		id: id, log: hosted.AsMirror(epoch), epoch: epoch, currentMs: currentMs, follower: metadata.NoLeader,
		backoff: clock.Backoff{Min: tick, Max: refreshInterval},
	}
}

func (p *partition) name() operations.Partition { return p.of.partition(int(p.id.Index)) }

func (p *partition) final() bool {
	s, _ := errors.AsType[stop](p.problem)
	return s.final
}

func (p *partition) copies() bool { return p.wanted && !p.final() }

// saw notes a response in which the source agrees with the mirror.
func (p *partition) saw(s sighting) {
	if p.seen = s; p.goal.ms == 0 {
		p.goal = s
	}
	p.advance()
}

// advance raises currentMs as far as the high watermark allows.
func (p *partition) advance() {
	if p.log.Log().LogEndOffset() < p.storedEnd {
		p.currentMs = min(p.currentMs, p.of.SinceMs)
	}
	p.storedEnd = 0
	for committed := p.log.HighWatermark(); p.goal.ms != 0 && committed >= p.goal.end; {
		if p.currentMs = max(p.currentMs, p.goal.ms); p.goal == p.seen {
			p.goal = sighting{}
		} else {
			p.goal = p.seen
		}
	}
}

// safeUntilMs returns cursor.safeUntilMs for tombstones that live for lifeMs. An empty log needs none of the earlier ones.
func (p *partition) safeUntilMs(lifeMs, nowMs int64) int64 {
	if p.advance(); p.log.Log().LogEndOffset() == 0 {
		p.emptyMs = nowMs
	}
	return max(p.currentMs+lifeMs, p.emptyMs+max(lifeMs, firstCopyGrace.Milliseconds()))
}

// progress is what a leader reports about a partition.
type progress struct {
	operations.MirrorPartition
	Topic metadata.UUID `json:"topic"`
	Epoch int32         `json:"epoch"`
	Start int64         `json:"start"`
	// CurrentMs is as metadata.MetadataImage.MirrorCurrent.
	CurrentMs int64                  `json:"current_ms"`
	Final     bool                   `json:"final,omitempty"`
	Settled   operations.MirrorState `json:"settled,omitempty"`
	History   metadata.MirrorHistory `json:"history,omitzero"`
	// QuietMs is as in operations.MirrorTraffic. Drained is forwarding.drained. Denied means that the source denies Write.
	QuietMs int64 `json:"quiet_ms"`
	Drained bool  `json:"drained,omitempty"`
	Denied  bool  `json:"denied,omitempty"`
	// OverQuota is produceQuota.holdsBack for its leader at the source.
	OverQuota bool `json:"over_quota,omitempty"`
	// Recent is nil if it is unknown, as in a report of release 0.9.
	Recent *operations.RecentTraffic `json:"recent,omitempty"`
}

var unknownLag = operations.MirrorLag{Records: operations.Unknown, Ms: operations.Unknown, ContactMs: operations.Unknown}

func unknownPartition(index int32) operations.MirrorPartition {
	return operations.MirrorPartition{Index: index, End: operations.Unknown, SourceEnd: operations.Unknown, MirrorLag: unknownLag}
}

func (p *partition) progress(now time.Time, nowMs int64) progress {
	r := progress{MirrorPartition: unknownPartition(p.id.Index), Topic: p.id.TopicID, Epoch: p.epoch, Final: p.final(), Settled: p.settled}
	r.OpenTxns, r.Problem, r.Stopped = p.openTxns, sentence(p.problem), isStop(p.problem)
	r.QuietMs, r.Drained, r.Denied = p.forwarding.quietMs(now), p.forwarding.drained(now), now.Before(p.deniedUntil)
	r.Exposed, r.Recent = p.forwarding.exposed(p.log.HighWatermark()), p.forwarding.watch.recent(now)
	r.History, r.Unverified = p.history, p.history.Doubts > p.history.Verified
	if p.fetching && p.problem == nil && nowMs < p.throttledMs && nowMs > inMs(p.seen.ms, refreshInterval) {
		r.Problem = fmt.Sprintf("a quota of the source holds it back for another %d s", 1+(p.throttledMs-nowMs)/1000)
	}
	if p.lacksMarker && r.Problem == "" && p.of.State == operations.Mirroring {
		r.Problem = "the source has ended a transaction without sending its marker, so a failover would abort it"
	}
	if !p.log.Loaded() {
		return r
	}
	if p.advance(); p.log.Log().LogEndOffset() == 0 {
		p.emptyMs = nowMs
	}
	r.Start = p.log.Log().LogStartOffset()
	if r.End, r.CurrentMs = p.log.HighWatermark(), max(p.currentMs, p.emptyMs); p.seen.ms == 0 {
		return r
	}
	r.SourceEnd, r.ContactMs = p.seen.end, max(0, nowMs-p.seen.ms)
	r.Records, r.Ms = max(0, r.SourceEnd-r.End), max(0, nowMs-p.currentMs)
	inTouch := p.fetching && p.problem == nil && r.ContactMs < refreshInterval.Milliseconds()
	switch {
	case r.Records == 0 && inTouch:
		r.Ms = 0
	case r.Records == 0: // it may have grown since
		r.Records = operations.Unknown
	}
	return r
}

// inspect loads a log that no fetcher uses, and does the leader's part of a promotion. A later progress has the result.
func (l *link) inspect(p *partition) {
	state := p.of.State
	if p.inspecting || p.settled == state || state == operations.Mirroring && p.log.Loaded() {
		return
	}
	p.inspecting = true
	failover := p.of.Failover
	l.m.disk(p.log.Log().Dir()).Post(func() {
		err := p.log.Open()
		if err == nil && state == operations.MirrorSealing {
			err = p.log.Seal(failover)
		}
		settled := err == nil && p.log.Settled(state)
		openTxns := len(p.log.Log().OpenTxns())
		l.m.post(func() {
			if p.inspecting, p.openTxns = false, openTxns; state != operations.Mirroring {
				if p.problem = err; settled {
					p.settled = state
				}
			}
		})
	})
}

// inMs returns d after the time ms.
func inMs(ms int64, d time.Duration) int64 { return ms + d.Milliseconds() }
