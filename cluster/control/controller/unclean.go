package controller

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"kserver/cluster/metadata"
)

// An unclean election takes the replica that has the most records. Only the brokers know that, and a dedicated
// controller never connects to them. So the controller asks in its responses to their heartbeats
// (protocol.TagLogEnds), and holds the election when all have answered.

// inquiryTimeout is how long an election waits for an answer. A broker may have to recover the log first.
const inquiryTimeout = 15 * time.Second

// inquiry collects the log ends of one partition's replicas.
type inquiry struct {
	leaderEpoch int32 // in which the partition has no leader
	since       time.Time
	awaited     []int32
	ends        map[int32]reportedEnd
	settled     bool // the elections have been tried again since the wait ended
}

// reportedEnd is an answer. It is void once the broker has registered again.
type reportedEnd struct {
	metadata.LogEnd
	brokerEpoch int64
}

// inquiries holds the elections that wait for answers.
type inquiries struct {
	open map[metadata.PartitionID]*inquiry
}

// electUnclean makes the most complete of the eligible replicas the leader. It returns false if there is none, or
// if the election must wait for answers; it is then tried again.
//
// The new leader is marked as recovering if a reassignment is about to remove replicas: see mayFinishReassignment.
func (pc *partitionChange) electUnclean() bool {
	candidates := selected(pc.Replicas, pc.eligible)
	if len(candidates) > 1 {
		candidates = pc.mostComplete(candidates)
	}
	// Without answers, the last known ELR may have all records, and a new replica is the least likely to.
	for _, likely := range []func(id int32) bool{
		func(id int32) bool { return !lastCandidateEmptied(pc.old, id) },
		func(id int32) bool { return slices.Contains(pc.LastKnownELR, id) },
		func(id int32) bool { return !slices.Contains(pc.newCopies(), id) },
	} {
		if some := selected(candidates, likely); len(some) > 0 {
			candidates = some
		}
	}
	if pc.setLeader(pc.best(candidates)); pc.Leader == metadata.NoLeader {
		return false
	}
	if len(pc.Removing) > 0 {
		pc.RecoveryState = recovering
	}
	return true
}

// recovering is the leader recovery state after an unclean election (KIP-704).
const recovering = 1

// mostComplete drops the candidates that are known to have less than another. It returns none while answers are due.
func (pc *partitionChange) mostComplete(candidates []int32) []int32 {
	c, q := pc.c, pc.inquiry()
	var ends []metadata.LogEnd
	known := map[int32]metadata.LogEnd{}
	q.awaited = nil
	for _, id := range candidates {
		b, _ := pc.image.Broker(id)
		if end, ok := q.ends[id]; ok && end.brokerEpoch == b.Epoch {
			known[id], ends = end.LogEnd, append(ends, end.LogEnd)
		} else if b.ReportsLogEnds() && pc.drawbacks(id)&onStalledDisk == 0 {
			q.awaited = append(q.awaited, id)
		}
	}
	if q.waits(c.awake.Now()) {
		q.settled = false
		c.sessions.deferred++
		return nil
	}
	if len(ends) == 0 {
		return candidates
	}
	longest := slices.MaxFunc(ends, compareLogEnds)
	return selected(candidates, func(id int32) bool {
		end, ok := known[id]
		return !ok || compareLogEnds(end, longest) == 0
	})
}

// compareLogEnds orders logs by completeness. A later leader epoch overrides the end of an earlier one.
func compareLogEnds(a, b metadata.LogEnd) int {
	return cmp.Or(cmp.Compare(a.LastEpoch, b.LastEpoch), cmp.Compare(a.Offset, b.Offset))
}

// inquiry returns the partition's inquiry, and opens it if necessary.
func (pc *partitionChange) inquiry() *inquiry {
	epoch, open := pc.LeaderEpoch, pc.c.sessions.inquiries.open
	if pc.old.Leader != metadata.NoLeader { // this change removes the leader
		epoch++
	}
	if q := open[pc.id()]; q == nil || q.leaderEpoch != epoch {
		open[pc.id()] = &inquiry{leaderEpoch: epoch, since: pc.c.awake.Now(), ends: map[int32]reportedEnd{}}
	}
	return open[pc.id()]
}

func (q *inquiry) waits(now time.Time) bool {
	return len(q.awaited) > 0 && now.Sub(q.since) < inquiryTimeout
}

// questionsFor returns the partitions whose log ends a broker has yet to report.
func (in *inquiries) questionsFor(broker int32) (questions []metadata.LogEnd) {
	for id, q := range in.open {
		if slices.Contains(q.awaited, broker) {
			questions = append(questions, metadata.LogEnd{PartitionID: id, LeaderEpoch: q.leaderEpoch})
		}
	}
	slices.SortFunc(questions, func(a, b metadata.LogEnd) int { return a.Compare(b.PartitionID) })
	return questions
}

// handleLogEnds takes the answers in a heartbeat, and holds the elections that need wait no longer.
func (c *Controller) handleLogEnds(b *metadata.Broker, ends []metadata.LogEnd) {
	in, now, due := &c.sessions.inquiries, c.awake.Now(), false
	for _, end := range ends {
		if q := in.open[end.PartitionID]; q != nil && q.leaderEpoch == end.LeaderEpoch {
			q.ends[b.ID], q.awaited = reportedEnd{end, b.Epoch}, without(q.awaited, b.ID)
		}
	}
	for _, q := range in.open {
		if !q.settled && !q.waits(now) {
			q.settled, due = true, true
		}
	}
	if !due {
		return
	}
	if c.planAgain(); len(c.sessions.parked) == 0 { // otherwise a request still needs the answers that it has
		maps.DeleteFunc(in.open, func(_ metadata.PartitionID, q *inquiry) bool { return q.settled })
	}
}
