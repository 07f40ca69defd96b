package observer

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	"kserver/protocol"
)

// SourceLog is the part of the metadata log's interface that a Source uses. Its methods are safe for
// concurrent use.
type SourceLog interface {
	Start() int64
	Read(offset int64, maxBytes int) ([]byte, error)
	EndOffsetForEpoch(epoch int32) (found int32, end int64)
}

// Leadership is a controller's view of the quorum leader.
type Leadership struct {
	// Leader is the leader's id, or -1 if unknown. Here is true if this controller is the leader and has
	// committed an entry in its epoch. Before that, its high watermark may be lower than an observer's.
	Leader int32
	Here   bool
	Epoch  int32
}

// Source is the controller side: it serves the fetches of observers. It sends only committed records,
// so its observers never need to truncate them. Its methods may be called from any goroutine.
type Source struct {
	Log SourceLog
	// Dir is the directory on FS with the log's snapshots.
	Dir string
	FS  vfs.FS
	// Damaged reports a snapshot that cannot be served, so that a new one is taken. It must not block.
	Damaged func(id metadata.SnapshotID, err error)
	// Leadership returns the current leader, and Node the address of a controller.
	Leadership func() Leadership
	Node       func(id int32) (peer.Node, bool)
	ClusterID  func() string
	Clock      clock.Clock
	// Generation returns the generation of Log, and the epoch in which that began. If it is nil, the
	// source behaves like Kafka, which has no generations.
	Generation func() (_ protocol.Generation, firstEpoch int32)

	committed atomic.Int64 // the high watermark (exclusive)
	checking  sync.Mutex   // held while a whole snapshot is in memory to be verified

	mu        sync.Mutex
	waiting   []*waitingFetch // in arrival order; guarded by mu
	followers []Follower      // ordered by last fetch, oldest first; guarded by mu
}

// waitingFetch is a fetch that waits for new records.
type waitingFetch struct {
	req  *kmsg.FetchRequest
	done func(*kmsg.FetchResponse)
	stop func() // cancels the timer
}

// Fetch serves an observer's fetch. It responds at once if it has anything new for the observer.
// Otherwise it waits for new records, a leader change, the request's MaxWaitMillis, or a call of the
// function now. done must not block. The log is read on other goroutines, because the caller is an event loop.
func (s *Source) Fetch(req *kmsg.FetchRequest, done func(*kmsg.FetchResponse)) (now func()) {
	s.recordFetch(req)
	w := &waitingFetch{req: req, done: done}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting = append(s.waiting, w)
	w.stop = s.Clock.AfterFunc(time.Duration(max(req.MaxWaitMillis, 0))*time.Millisecond, func() { s.finish(w) })
	s.Clock.AfterFunc(0, func() {
		if resp, isNews := s.buildResponse(req); isNews && s.take(w) {
			done(resp)
		}
	})
	return func() { s.Clock.AfterFunc(0, func() { s.finish(w) }) }
}

// finish responds to a waiting fetch, unless it already has a response.
func (s *Source) finish(w *waitingFetch) {
	if s.take(w) {
		resp, _ := s.buildResponse(w.req)
		w.done(resp)
	}
}

// take ends the wait of a fetch, and reports whether the caller is the one to respond.
func (s *Source) take(w *waitingFetch) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := slices.Index(s.waiting, w)
	if at >= 0 {
		s.waiting = slices.Delete(s.waiting, at, at+1)
		w.stop()
	}
	return at >= 0
}

// Committed advances the high watermark to end and wakes the waiting fetches.
func (s *Source) Committed(end int64) {
	s.committed.Store(end)
	s.Changed()
}

// Changed wakes the waiting fetches. Call it when this controller becomes active or inactive.
func (s *Source) Changed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.waiting {
		s.Clock.AfterFunc(0, func() { s.finish(w) }) // on another goroutine, because finish reads the log and encodes
	}
}

// buildResponse builds the response to a fetch. isNews is false if the response has nothing new for the observer.
func (s *Source) buildResponse(req *kmsg.FetchRequest) (resp *kmsg.FetchResponse, isNews bool) {
	resp = kmsg.NewPtrFetchResponse()
	known := s.ClusterID()
	switch {
	case req.ClusterID != nil && known != "" && *req.ClusterID != known:
		resp.ErrorCode = int16(protocol.InconsistentClusterID)
		return resp, true
	case !asksForMetadata(req):
		resp.ErrorCode = int16(protocol.InvalidRequest)
		return resp, true
	}
	now := s.Leadership()
	firstEpoch := int32(0)
	if s.Generation != nil {
		var own protocol.Generation
		own, firstEpoch = s.Generation()
		own.AddTo(&resp.UnknownTags)
	}
	out := kmsg.NewFetchResponseTopicPartition()
	out.CurrentLeader.LeaderID, out.CurrentLeader.LeaderEpoch = now.Leader, now.Epoch
	if node, ok := s.Node(now.Leader); ok {
		b := kmsg.NewFetchResponseBroker()
		b.NodeID, b.Host, b.Port = node.ID, node.Host, node.Port
		resp.Brokers = append(resp.Brokers, b)
	}
	isNews = s.fill(&out, &req.Topics[0].Partitions[0], now, firstEpoch, int(req.MaxBytes))
	t := kmsg.NewFetchResponseTopic()
	t.Topic, t.TopicID = protocol.ClusterMetadataTopic, metadata.MetadataTopicID
	t.Partitions = append(t.Partitions, out)
	resp.Topics = append(resp.Topics, t)
	return resp, isNews
}

// asksForMetadata reports whether a fetch is for the metadata log, and nothing else.
func asksForMetadata(req *kmsg.FetchRequest) bool {
	if len(req.Topics) != 1 || len(req.Topics[0].Partitions) != 1 {
		return false
	}
	t, p := &req.Topics[0], &req.Topics[0].Partitions[0]
	named := t.Topic == protocol.ClusterMetadataTopic
	if req.Version >= 13 {
		named = t.TopicID == metadata.MetadataTopicID
	}
	return named && p.Partition == 0 && p.FetchOffset >= 0 && p.LastFetchedEpoch >= 0
}

// fill fills in the partition response, and reports whether it has anything new for the observer.
func (s *Source) fill(
	out *kmsg.FetchResponseTopicPartition, p *kmsg.FetchRequestTopicPartition, now Leadership, firstEpoch int32, maxBytes int,
) (isNews bool) {
	committed := s.committed.Load()
	fail := func(code protocol.ErrorCode) bool {
		out.ErrorCode = int16(code)
		return true
	}
	switch {
	case p.CurrentLeaderEpoch > now.Epoch:
		return fail(protocol.UnknownLeaderEpoch)
	case !now.Here:
		return fail(protocol.NotLeaderOrFollower)
	case p.CurrentLeaderEpoch >= 0 && p.CurrentLeaderEpoch < now.Epoch:
		return fail(protocol.FencedLeaderEpoch)
	}
	start := s.Log.Start()
	out.HighWatermark, out.LogStartOffset = committed, start
	if p.FetchOffset > 0 && p.LastFetchedEpoch < firstEpoch {
		// The observer ignores the generation. With a snapshot, it would delete the topics that were lost in
		// the recovery. A divergence before its committed offset makes it stop instead.
		out.DivergingEpoch.Epoch, out.DivergingEpoch.EndOffset = 0, 0
		return true
	}
	if p.FetchOffset > 0 || p.LastFetchedEpoch > 0 || start > 0 {
		epoch, end := s.Log.EndOffsetForEpoch(p.LastFetchedEpoch)
		if start > 0 && (p.FetchOffset < start || epoch < 0) {
			// The observer's log ends before the start of this log, or the observer has a snapshot that
			// ends exactly at the start.
			newest, known, err := s.snapshots(metadata.SnapshotID{EndOffset: p.FetchOffset, Epoch: p.LastFetchedEpoch})
			if err != nil {
				return fail(protocol.KafkaStorageError)
			}
			if p.FetchOffset < start || !known {
				out.SnapshotID.EndOffset, out.SnapshotID.Epoch = newest.EndOffset, newest.Epoch
				return true
			}
		} else if epoch != p.LastFetchedEpoch || end < p.FetchOffset {
			out.DivergingEpoch.Epoch, out.DivergingEpoch.EndOffset = max(epoch, 0), max(end, 0)
			return true
		}
	}
	if p.FetchOffset >= committed {
		return p.HighWatermark < committed
	}
	b, err := s.read(p.FetchOffset, committed, max(1, min(maxBytes, maxFetchBytes)))
	if err != nil {
		return fail(protocol.KafkaStorageError)
	}
	out.RecordBatches = b
	return true
}

// read returns the batches from offset to end (exclusive) that fit in maxBytes, and at least one. It continues
// across segments, because a Kafka broker takes the end of a response for the high watermark. The first segment
// of a log holds only a leader's empty entry, and the broker would find no metadata.version there.
func (s *Source) read(offset, end int64, maxBytes int) (batches []byte, _ error) {
	for offset < end && len(batches) < maxBytes {
		b, err := s.Log.Read(offset, maxBytes-len(batches))
		if err != nil {
			return nil, err
		}
		if b, offset = batchesBelow(b, end); len(b) == 0 || len(batches) > 0 && len(batches)+len(b) > maxBytes {
			break
		}
		batches = append(batches, b...)
	}
	return batches, nil
}
