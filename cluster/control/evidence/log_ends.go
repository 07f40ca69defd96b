package evidence

import (
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/internal/idset"
)

// Only the brokers know where their logs end, and a dedicated controller never connects to them. So the controller asks
// in its responses to their heartbeats (protocol.TagLogEnds). A new controller asks again.
//
// A broker is asked only when it has published the leader epoch in which the partition has no leader, so its log stays
// as it is. An answer is void in any other leader epoch, and once the broker has registered again.

// inquiry collects the log ends of one partition's replicas.
type inquiry struct {
	leaderEpoch int32     // in which the partition has no leader
	version     int64     // of an image with that epoch
	since       time.Time // when a broker was last added to awaited
	awaited     []int32
	ends        map[int32]reportedEnd
	pending     bool // the elections are to be tried again when the wait ends
}

// reportedEnd is an answer.
type reportedEnd struct {
	metadata.LogEnd
	brokerEpoch int64
}

// InquiryTimeout is how long an election waits for an answer that it can do without. A broker may have to recover the log first.
const InquiryTimeout = 15 * time.Second

// Question is a plan's wish to know where the logs of a partition end.
type Question struct {
	metadata.PartitionID
	LeaderEpoch int32   // in which the partition has no leader
	Brokers     []int32 // whose answers are missing
}

// inquiryFor returns the inquiry in the leader epoch of a question, or nil.
func (v *View) inquiryFor(question Question) *inquiry {
	if q := v.inquiries[question.PartitionID]; q != nil && q.leaderEpoch == question.LeaderEpoch {
		return q
	}
	return nil
}

// Answer returns a broker's answer, if it has given one that is still valid.
func (v *View) Answer(question Question, b *metadata.Broker) (_ metadata.LogEnd, ok bool) {
	q := v.inquiryFor(question)
	if q == nil {
		return metadata.LogEnd{}, false
	}
	end, ok := q.ends[b.ID]
	return end.LogEnd, ok && end.brokerEpoch == b.Epoch
}

// Overdue reports whether all brokers of a question have had InquiryTimeout to answer it.
func (v *View) Overdue(question Question, now time.Time) bool {
	q := v.inquiryFor(question)
	return q != nil && len(idset.Without(question.Brokers, q.awaited...)) == 0 && !q.waits(now)
}

// Ask puts a question to its brokers, in place of the partition's last one. It does nothing unless image has the
// leader epoch of the question, as when the plan that would begin that epoch is undecided.
func (t *Tracker) Ask(image *metadata.MetadataImage, question Question) {
	if _, p := image.Partition(question.PartitionID); p == nil || p.LeaderEpoch != question.LeaderEpoch {
		return
	}
	q := t.inquiryFor(question)
	if q == nil {
		q = &inquiry{leaderEpoch: question.LeaderEpoch, version: image.Version, ends: map[int32]reportedEnd{}}
		t.inquiries[question.PartitionID] = q
	}
	if len(idset.Without(question.Brokers, q.awaited...)) > 0 {
		q.since, q.pending = t.cfg.Now(), true
	}
	q.awaited = question.Brokers
}

func (q *inquiry) waits(now time.Time) bool {
	return len(q.awaited) > 0 && now.Sub(q.since) < InquiryTimeout
}

// QuestionsFor returns the partitions whose log ends a broker has yet to report.
func (t *Tracker) QuestionsFor(broker int32) (questions []metadata.LogEnd) {
	published := t.Broker(broker).published
	for id, q := range t.inquiries {
		if slices.Contains(q.awaited, broker) && published >= q.version {
			questions = append(questions, metadata.LogEnd{PartitionID: id, LeaderEpoch: q.leaderEpoch})
		}
	}
	slices.SortFunc(questions, func(a, b metadata.LogEnd) int { return a.Compare(b.PartitionID) })
	return questions
}

// takeLogEnds takes the answers in a heartbeat, and reports whether an election need wait no longer.
func (t *Tracker) takeLogEnds(image *metadata.MetadataImage, b *metadata.Broker, ends []metadata.LogEnd, parked bool) (due bool) {
	for _, end := range ends {
		if q := t.inquiries[end.PartitionID]; q != nil && q.leaderEpoch == end.LeaderEpoch {
			q.ends[b.ID], q.awaited, q.pending = reportedEnd{end, b.Epoch}, idset.Without(q.awaited, b.ID), true
		}
	}
	return t.reviewInquiries(image, b.ID, parked)
}

// reviewInquiries closes the inquiries whose leader epoch has ended, and reports whether an election is due. It is
// called for each heartbeat of a broker.
func (t *Tracker) reviewInquiries(image *metadata.MetadataImage, broker int32, parked bool) (due bool) {
	now := t.cfg.Now()
	for id, q := range t.inquiries {
		switch _, p := image.Partition(id); {
		case p == nil || p.LeaderEpoch != q.leaderEpoch || p.Leader != metadata.NoLeader:
			delete(t.inquiries, id)
			due = due || parked || p != nil && p.Leader == metadata.NoLeader
		case q.pending && !q.waits(now):
			q.pending, due = false, true
		case q.ends[broker].Offset < 0 && now.Sub(q.since) >= InquiryTimeout: // the log may open by now
			delete(q.ends, broker)
			due = true
		}
	}
	return due
}
