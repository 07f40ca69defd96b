package backup

import (
	"errors"
	"sync/atomic"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/cluster/tier/manifest"
)

// maxSilence is how long the store may answer nothing before the partitions in question serve without its answer.
const maxSilence = 2 * time.Second

// question asks the bucket whether it has records of an empty partition; see replica.Unproven.
type question struct {
	s       *Service
	r       *replica.Restoration
	decided atomic.Bool // whoever sets it may use r
}

// askBriefly restores a partition if the bucket has its records. It lets the partition serve if the bucket has none, or is silent.
func (s *Service) askBriefly(r *replica.Restoration) {
	q := &question{s: s, r: r}
	q.ask()
	q.watch()
}

func (q *question) open() bool {
	return !q.decided.Load() && q.s.ctx.Err() == nil && q.r.Leadership().LeaderEpoch == q.r.LeaderEpoch()
}

func (q *question) ask() {
	s := q.s
	s.fillerOf(q.r.Partition).Post(func() {
		if !q.open() {
			return
		}
		id := manifest.Partition{TopicID: q.r.TopicID(), Index: q.r.TopicPartition().Partition}
		c, err := loadCopies(s.ctx, s.cfg.Store, id, metadata.Rewind{})
		unreadable := manifest.Lost(err) || errors.Is(err, manifest.ErrNewerFormat)
		if err != nil && !unreadable {
			s.cfg.Clock.AfterFunc(maxSilence/4, q.ask)
			return
		}
		s.answers.Add(1)
		q.decide(unreadable || c.stored() != nil)
	})
}

// watch ends the wait once the store has answered no question for maxSilence.
func (q *question) watch() {
	before := q.s.answers.Load()
	q.s.cfg.Clock.AfterFunc(maxSilence, func() {
		switch {
		case !q.open():
		case q.s.answers.Load() != before:
			q.watch()
		default:
			tp := q.r.TopicPartition()
			q.s.cfg.Logger.Warn("the store does not answer: serving an empty partition without asking the bucket for its records",
				"topic", tp.Topic, "partition", tp.Partition)
			q.s.local.Post(func() { q.decide(false) })
		}
	})
}

func (q *question) decide(stored bool) {
	if q.open() && !q.decided.Swap(true) && (stored || q.r.Finish(0) != nil) { // restore reports the errors
		q.s.restore(q.r.Partition, q.r.LeaderEpoch(), minFillBackoff)
	}
}
