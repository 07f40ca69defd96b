package controller

import (
	"slices"
	"time"

	"kserver/cluster/metadata"
)

// Only the brokers know where their logs end, and a dedicated controller never connects to them. So the controller asks
// in its responses to their heartbeats (protocol.TagLogEnds). A new controller asks again.
//
// A broker is asked only when it has published the leader epoch in which the partition has no leader, so its log stays
// as it is. An answer is void in any other leader epoch, and once the broker has registered again.

// inquiry collects the log ends of one partition's replicas.
type inquiry struct {
	leaderEpoch int32     // in which the partition has no leader
	version     int64     // of an image with that epoch, or 0 until the next heartbeat
	since       time.Time // when a broker was last added to awaited
	awaited     []int32
	ends        map[int32]reportedEnd
	pending     bool // the elections are to be tried again when the wait ends
	witnessed   bool // the election that ends leaderEpoch is clean: see electInDoubt
}

// reportedEnd is an answer.
type reportedEnd struct {
	metadata.LogEnd
	brokerEpoch int64
}

// inquiry returns the partition's inquiry, and opens it if necessary.
func (pc *partitionChange) inquiry() *inquiry {
	epoch, open := pc.LeaderEpoch, pc.c.sessions.inquiries
	if pc.old.Leader != metadata.NoLeader { // this change removes the leader
		epoch++
	}
	if q := open[pc.id()]; q == nil || q.leaderEpoch != epoch {
		open[pc.id()] = &inquiry{leaderEpoch: epoch, ends: map[int32]reportedEnd{}}
	}
	return open[pc.id()]
}

// ask returns the valid answers of the running replicas, and awaits those of the others that can answer.
func (pc *partitionChange) ask(q *inquiry, running []int32) map[int32]metadata.LogEnd {
	ends, before := map[int32]metadata.LogEnd{}, q.awaited
	q.awaited = nil
	for _, id := range running {
		b, _ := pc.image.Broker(id)
		if end, ok := q.ends[id]; ok && end.brokerEpoch == b.Epoch {
			ends[id] = end.LogEnd
		} else if b.ReportsLogEnds() && pc.drawbacks(id)&onStalledDisk == 0 {
			q.awaited = append(q.awaited, id)
		}
	}
	if len(without(q.awaited, before...)) > 0 {
		q.since, q.pending = pc.c.awake.Now(), true
	}
	return ends
}

func (q *inquiry) waits(now time.Time) bool {
	return len(q.awaited) > 0 && now.Sub(q.since) < inquiryTimeout
}

// questionsFor returns the partitions whose log ends a broker has yet to report.
func (s *sessions) questionsFor(broker int32) (questions []metadata.LogEnd) {
	published := s.peek(broker).published
	for id, q := range s.inquiries {
		if slices.Contains(q.awaited, broker) && q.version > 0 && published >= q.version {
			questions = append(questions, metadata.LogEnd{PartitionID: id, LeaderEpoch: q.leaderEpoch})
		}
	}
	slices.SortFunc(questions, func(a, b metadata.LogEnd) int { return a.Compare(b.PartitionID) })
	return questions
}

// handleLogEnds takes the answers in a heartbeat, and holds the elections that need wait no longer.
func (c *Controller) handleLogEnds(b *metadata.Broker, ends []metadata.LogEnd) {
	for _, end := range ends {
		if q := c.sessions.inquiries[end.PartitionID]; q != nil && q.leaderEpoch == end.LeaderEpoch {
			q.ends[b.ID], q.awaited, q.pending = reportedEnd{end, b.Epoch}, without(q.awaited, b.ID), true
		}
	}
	if c.reviewInquiries(b.ID) {
		c.planAgain()
	}
}

// reviewInquiries closes the inquiries whose leader epoch has ended, and reports whether an election is due. It is
// called for each heartbeat of a broker.
func (c *Controller) reviewInquiries(broker int32) (due bool) {
	s, now := &c.sessions, c.awake.Now()
	for id, q := range s.inquiries {
		switch _, p := partitionOf(c.draft, id); {
		case p == nil || p.LeaderEpoch != q.leaderEpoch || p.Leader != metadata.NoLeader:
			delete(s.inquiries, id)
			due = due || len(s.parked) > 0 || p != nil && p.Leader == metadata.NoLeader
		case q.version == 0:
			q.version = c.draft.Version
		case q.pending && !q.waits(now):
			q.pending, due = false, true
		case q.ends[broker].Offset < 0 && now.Sub(q.since) >= inquiryTimeout: // the log may open by now
			delete(q.ends, broker)
			due = true
		}
	}
	return due
}
