package txn

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/engine"
	"kserver/internal/clock"
	"kserver/internal/planted"
	"kserver/protocol"
)

// The initial and the maximum backoff before a marker is sent again.
const (
	markerBackoff    = 20 * time.Millisecond
	markerBackoffMax = time.Second
)

// markerBatch holds the markers of one transaction that are to be sent to some of its partitions.
type markerBatch struct {
	entry            *entry
	producer         producer
	commit           bool
	version          int16
	coordinatorEpoch int32
	partitions       []engine.TopicPartition
	backoff          clock.Backoff
}

// awaited reports whether the transaction still waits for these markers. It is false after the shard
// was reloaded: the new shard has its own entries and sends its own markers.
func (m *markerBatch) awaited(s *shard) bool {
	e := m.entry
	return s.ids[e.id] == e && e.state.preparing() && e.producerID == m.producer.id && e.epoch == m.producer.epoch
}

// finish completes a prepared transaction: it sends the missing markers, then writes the Complete* record.
func (s *shard) finish(ev *coordinator.Event, e *entry) {
	if len(e.unmarked) == 0 {
		s.complete(ev, e)
		return
	}
	s.mark(ev, &markerBatch{
		entry: e, producer: producer{e.producerID, e.epoch}, commit: e.state == PrepareCommit, version: e.version,
		partitions: e.unmarked, backoff: clock.Backoff{Min: markerBackoff, Max: markerBackoffMax},
	})
}

// mark sends the markers once all earlier records are durable. If that wait fails it retries, because
// the decision remains valid. If this shard is unloaded, the next coordinator takes over.
func (s *shard) mark(ev *coordinator.Event, m *markerBatch) {
	m.coordinatorEpoch = ev.LeaderEpoch()
	ev.Answer(func(code protocol.ErrorCode) {
		if code != protocol.None {
			s.c.cfg.Timer.After(m.backoff.Next(), func() { s.c.marked(s.partition, m, nil, m.partitions) })
			return
		}
		s.c.sendMarkers(s.partition, m)
	})
}

// sendMarkers sends markers to the leaders of their partitions, one request to each broker.
func (c *Coordinator) sendMarkers(partition int32, m *markerBatch) {
	var gone, leaderless []engine.TopicPartition
	led := make(map[int32][]engine.TopicPartition)
	for _, tp := range m.partitions {
		switch broker, exists := c.cfg.Cluster.Leader(tp); {
		case !exists:
			gone = append(gone, tp)
		case broker < 0:
			leaderless = append(leaderless, tp)
		default:
			led[broker] = append(led[broker], tp)
		}
	}
	if len(gone)+len(leaderless) > 0 {
		c.marked(partition, m, gone, leaderless)
	}
	for _, broker := range slices.Sorted(maps.Keys(led)) {
		partitions := led[broker]
		c.cfg.Cluster.WriteMarkers(broker, m.request(partitions), func(resp *kmsg.WriteTxnMarkersResponse, err error) {
			if err != nil {
				c.marked(partition, m, nil, partitions)
				return
			}
			done, again := c.outcome(m, partitions, resp)
			c.marked(partition, m, done, again)
		})
	}
}

// request builds the WriteTxnMarkers request for one leader's partitions, which must be sorted.
func (m *markerBatch) request(partitions []engine.TopicPartition) *kmsg.WriteTxnMarkersRequest {
	marker := kmsg.WriteTxnMarkersRequestMarker{
		ProducerID: m.producer.id, ProducerEpoch: m.producer.epoch, Committed: m.commit,
		CoordinatorEpoch: m.coordinatorEpoch, TransactionVersion: int8(m.version),
	}
	for _, tp := range partitions {
		if n := len(marker.Topics); n == 0 || marker.Topics[n-1].Topic != tp.Topic {
			marker.Topics = append(marker.Topics, kmsg.WriteTxnMarkersRequestMarkerTopic{Topic: tp.Topic})
		}
		last := &marker.Topics[len(marker.Topics)-1]
		last.Partitions = append(last.Partitions, tp.Partition)
	}
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	req.Version = req.MaxVersion()
	req.Markers = append(req.Markers, marker)
	return req
}

// outcome splits the partitions into those that no longer need a marker and those that need a retry.
func (c *Coordinator) outcome(m *markerBatch, asked []engine.TopicPartition, resp *kmsg.WriteTxnMarkersResponse) (done, again []engine.TopicPartition) {
	for i := range resp.Markers {
		if resp.Markers[i].ProducerID != m.producer.id {
			continue
		}
		for _, t := range resp.Markers[i].Topics {
			for _, p := range t.Partitions {
				tp, code := engine.TopicPartition{Topic: t.Topic, Partition: p.Partition}, protocol.ErrorCode(p.ErrorCode)
				switch code {
				case protocol.None, protocol.UnsupportedForMessageFormat:
					done = append(done, tp)
				case protocol.InvalidProducerEpoch:
					// The transaction may still be open on that partition. If the coordinator
					// completed it, the search for hanging transactions would abort it on that
					// partition. So a commit must stay incomplete.
					c.cfg.Logger.Warn("transaction marker rejected: the partition has a newer producer epoch", "commit", m.commit,
						"transactionalId", m.entry.id, "producerId", m.producer.id, "epoch", m.producer.epoch, "topic", tp.Topic, "partition", tp.Partition)
					if !m.commit {
						done = append(done, tp)
					}
				}
			}
		}
	}
	if planted.Is(planted.MarkersOnce) {
		done = asked
	}
	return done, without(asked, done)
}

// marked records that the partitions in done need no more markers, and schedules a retry for the
// partitions in the list again.
func (c *Coordinator) marked(partition int32, m *markerBatch, done, again []engine.TopicPartition) {
	c.runtime.Continue(partition, func(ev *coordinator.Event, state coordinator.State) {
		s := state.(*shard)
		if !m.awaited(s) {
			return
		}
		e := m.entry
		if len(done) > 0 {
			e.unmarked = without(e.unmarked, done)
		}
		if len(e.unmarked) == 0 {
			s.complete(ev, e)
			return
		}
		if len(again) > 0 {
			s.c.metrics.MarkerRetries.Add(int64(len(again)))
			next := *m
			next.partitions = again
			ev.After(next.backoff.Next(), func(ev *coordinator.Event) {
				if next.awaited(s) {
					s.mark(ev, &next)
				}
			})
		}
	}, func(protocol.ErrorCode) {}) // the next coordinator sends all markers again
}

// complete writes the Complete* record of a transaction, and resumes the requests that waited for it.
func (s *shard) complete(ev *coordinator.Event, e *entry) {
	next := e.complete(ev.NowMs())
	if err := ev.Write(record(e.id, next, s.c.cfg.Cluster.FeatureLevel())); err != nil {
		s.log.Warn("cannot write the completion of a transaction: will retry", "transactionalId", e.id, "err", err)
		ev.After(markerBackoffMax, func(ev *coordinator.Event) {
			if e == s.ids[e.id] && e.state.preparing() && len(e.unmarked) == 0 {
				s.complete(ev, e)
			}
		})
		return
	}
	if next.state == CompleteCommit {
		s.c.metrics.Committed.Add(1)
	} else {
		s.c.metrics.Aborted.Add(1)
	}
	s.scheduleExpiry(ev)
	for _, w := range e.take() {
		w.resume(ev)
	}
}

// maxWaiting bounds the requests that wait for the markers of one transaction.
const maxWaiting = 16

// waiting is a request that resumes when the markers of a transaction are written.
type waiting struct {
	resume func(ev *coordinator.Event)
	reply  func(protocol.ErrorCode)
	timer  coordinator.Handle
}

// wait parks a request until the markers are written. After AddWait the request fails with
// CONCURRENT_TRANSACTIONS. wait returns false if waiting is disabled or too many requests already
// wait.
func (s *shard) wait(ev *coordinator.Event, e *entry, w *waiting) bool {
	if s.c.cfg.AddWait <= 0 || len(e.waiting) >= maxWaiting {
		return false
	}
	e.waiting = append(e.waiting, w)
	w.timer = ev.After(s.c.cfg.AddWait, func(ev *coordinator.Event) {
		for i := range e.waiting {
			if e.waiting[i] == w {
				e.waiting = append(e.waiting[:i:i], e.waiting[i+1:]...)
				ev.Answer(func(code protocol.ErrorCode) { w.reply(firstError(code, protocol.ConcurrentTransactions)) })
				return
			}
		}
	})
	return true
}

// take removes and returns all waiting requests, and stops their timers.
func (e *entry) take() []*waiting {
	all := e.waiting
	e.waiting = nil
	for _, w := range all {
		w.timer.Stop()
	}
	return all
}
