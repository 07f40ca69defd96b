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

// SourceLog is what a Source reads of the metadata log. Its methods are safe for concurrent use.
type SourceLog interface {
	Start() int64
	Read(offset int64, maxBytes int) ([]byte, error)
	EndOffsetForEpoch(epoch int32) (found int32, end int64)
}

// Leadership is what a controller knows of the quorum.
type Leadership struct {
	// Leader leads the quorum, -1 when none is known. Here says that it is this controller, and that it has
	// committed in its epoch: before that its high watermark may be behind that of an observer.
	Leader int32
	Here   bool
	Epoch  int32
}

// Source is the controllers' end: it answers the fetches of observers. Only committed records leave,
// so no observer has to give any back. Its methods may be called from any goroutine.
type Source struct {
	Log SourceLog
	// Dir is the directory on FS with the log's snapshots.
	Dir string
	FS  vfs.FS
	// Damaged reports a snapshot that cannot be served, so that a new one is taken. It must not block.
	Damaged func(id metadata.SnapshotID, err error)
	// Leadership is what this controller knows now, and Node where another is reached.
	Leadership func() Leadership
	Node       func(id int32) (peer.Node, bool)
	ClusterID  func() string
	Clock      clock.Clock

	committed atomic.Int64 // the offset behind the last committed record
	checking  sync.Mutex   // held while a whole snapshot is in memory to be verified

	mu        sync.Mutex
	waiting   []*waitingFetch // for something new, in the order they came; guarded by mu
	followers []Follower      // by their last fetch, the latest last; guarded by mu
}

// waitingFetch is a fetch that has all there is.
type waitingFetch struct {
	req  *kmsg.FetchRequest
	done func(*kmsg.FetchResponse)
	stop func() // the timer
}

// Fetch answers an observer: at once when there is something new to it, else when there is, or when the
// observer does not want to wait any more, or now is called. done must not block.
func (s *Source) Fetch(req *kmsg.FetchRequest, done func(*kmsg.FetchResponse)) (now func()) {
	s.note(req)
	resp, isNews := s.answer(req)
	if isNews || req.MaxWaitMillis <= 0 {
		done(resp)
		return func() {}
	}
	w := &waitingFetch{req: req, done: done}
	s.mu.Lock()
	s.waiting = append(s.waiting, w)
	w.stop = s.Clock.AfterFunc(time.Duration(req.MaxWaitMillis)*time.Millisecond, func() { s.finish(w) })
	s.mu.Unlock()
	if _, isNews = s.answer(req); isNews { // it came before the fetch was in the list
		s.finish(w)
	}
	return func() { s.finish(w) }
}

// finish answers a fetch that waits, unless that has been done.
func (s *Source) finish(w *waitingFetch) {
	s.mu.Lock()
	at := slices.Index(s.waiting, w)
	if at >= 0 {
		s.waiting = slices.Delete(s.waiting, at, at+1)
	}
	s.mu.Unlock()
	if at >= 0 {
		w.stop()
		resp, _ := s.answer(w.req)
		w.done(resp)
	}
}

// Committed tells that all records before an offset are committed.
func (s *Source) Committed(end int64) {
	s.committed.Store(end)
	s.Changed()
}

// Changed tells that this controller has become, or ceased to be, the active one.
func (s *Source) Changed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.waiting {
		s.Clock.AfterFunc(0, func() { s.finish(w) }) // on another goroutine: it reads and encodes
	}
}

// answer is what an observer can be told now; isNews is false when it has all that.
func (s *Source) answer(req *kmsg.FetchRequest) (resp *kmsg.FetchResponse, isNews bool) {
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
	out := kmsg.NewFetchResponseTopicPartition()
	out.CurrentLeader.LeaderID, out.CurrentLeader.LeaderEpoch = now.Leader, now.Epoch
	if node, ok := s.Node(now.Leader); ok {
		b := kmsg.NewFetchResponseBroker()
		b.NodeID, b.Host, b.Port = node.ID, node.Host, node.Port
		resp.Brokers = append(resp.Brokers, b)
	}
	isNews = s.fill(&out, &req.Topics[0].Partitions[0], now, int(req.MaxBytes))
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

// fill answers for the log, and reports whether that is news to the observer.
func (s *Source) fill(out *kmsg.FetchResponseTopicPartition, p *kmsg.FetchRequestTopicPartition, now Leadership, maxBytes int) (isNews bool) {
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
	if p.FetchOffset > 0 || p.LastFetchedEpoch > 0 || start > 0 {
		epoch, end := s.Log.EndOffsetForEpoch(p.LastFetchedEpoch)
		if start > 0 && (p.FetchOffset < start || epoch < 0) {
			// The observer ends before the log here begins, or just there, with a snapshot.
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
	b, err := s.Log.Read(p.FetchOffset, max(1, min(maxBytes, maxFetchBytes)))
	if err != nil {
		return fail(protocol.KafkaStorageError)
	}
	out.RecordBatches = below(b, committed)
	return true
}
