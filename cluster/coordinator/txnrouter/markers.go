package txnrouter

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/engine/producer"
	"kserver/internal/clock"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// Marker ends a producer's transaction on partitions.
type Marker struct {
	ProducerID       int64
	ProducerEpoch    int16
	Commit           bool
	CoordinatorEpoch int32
	Version          int16 // the transaction version with which the transaction ended
}

// bumpingTransactions is the first transaction version whose markers have a higher epoch than their
// records.
const bumpingTransactions = 2

// Markers writes transaction markers on the partitions that this broker leads. Its fields are set once, before use.
type Markers struct {
	Replicas *replica.Manager
	// Offsets writes a marker to a partition of __consumer_offsets, which commits or aborts the
	// transaction's offsets. done is called once.
	Offsets func(partition int32, m Marker, done func(protocol.ErrorCode))
	// Do schedules a function that may block. bytes is its expected memory use.
	Do    func(bytes int64, run func())
	Clock clock.Clock
	Timer coordinator.Timer
	// Timeout is how long a request waits for the in-sync replicas. Markers that are not replicated by
	// then get REQUEST_TIMED_OUT, and the coordinator retries.
	Timeout time.Duration

	latest latest
}

// markerBytes estimates the memory needed to write the markers of one request.
const markerBytes = 16 << 10

// Serve calls Write on a worker.
func (m *Markers) Serve(req *kmsg.WriteTxnMarkersRequest, reply func(*kmsg.WriteTxnMarkersResponse)) {
	m.Do(markerBytes, func() { m.Write(req, reply) })
}

// Write handles WriteTxnMarkers. It may block on the disk, and returns when the markers are ordered in their logs. reply is called
// once, on any goroutine, when they are replicated. The request must not change until then.
func (m *Markers) Write(req *kmsg.WriteTxnMarkersRequest, reply func(*kmsg.WriteTxnMarkersResponse)) {
	w := newWriting(req, reply)
	if a, ok := attemptOf(req); ok {
		w.fromCoordinator = true
		if !m.latest.begin(a) {
			w.timeOut()
			return
		}
		defer m.latest.end()
	}
	token := int32(0)
	for i := range req.Markers {
		rm := &req.Markers[i]
		marker := Marker{rm.ProducerID, rm.ProducerEpoch, rm.Committed, rm.CoordinatorEpoch, int16(rm.TransactionVersion)}
		for j := range rm.Topics {
			t := &rm.Topics[j]
			epochs := leaderEpochsOf(t)
			for k, p := range t.Partitions {
				m.writeOne(engine.TopicPartition{Topic: t.Topic, Partition: p}, epochs[k], marker, w, token)
				token++
			}
		}
	}
	w.sent(m.Timer.After(m.Timeout, w.timeOut))
}

// writeOne writes one marker in the given leader epoch and reports the result to w.
func (m *Markers) writeOne(tp engine.TopicPartition, epoch int32, marker Marker, w *writing, token int32) {
	p, perr := m.Replicas.Partition(tp.Topic, tp.Partition)
	if perr != nil {
		w.settle(token, perr.Code)
		return
	}
	if tp.Topic == protocol.ConsumerOffsetsTopic {
		if epoch != replica.AnyEpoch && epoch != p.Leadership().LeaderEpoch {
			w.settle(token, protocol.NotLeaderOrFollower)
			return
		}
		m.Offsets(tp.Partition, marker, func(code protocol.ErrorCode) {
			if code != protocol.InvalidProducerEpoch {
				w.settle(token, offsetsCode(code))
				return
			}
			m.Do(markerBytes, func() { w.refused(token, code, p, marker) })
		})
		return
	}
	batch, err := recordbatch.NewTxnMarker(m.Clock.Now().UnixMilli(), marker.ProducerID, marker.ProducerEpoch,
		recordbatch.TxnMarker{Commit: marker.Commit, CoordinatorEpoch: marker.CoordinatorEpoch})
	if err != nil {
		panic(err) // a marker has one small record
	}
	info, err := p.Append(batch, epoch, true, engine.AppendOptions{Origin: engine.OriginCoordinator, MarkerVersion: marker.Version})
	if w.fromCoordinator && (errors.Is(err, replica.ErrMirror) || errors.Is(err, replica.ErrPromoting)) {
		w.settle(token, protocol.None) // the mirror has refused the transaction's records too
		return
	}
	if err != nil {
		w.refused(token, replica.KafkaError(err).Code, p, marker)
		return
	}
	if already, err := p.WaitAppended(info, true, w, token); already || err != nil {
		w.Reached(token, err)
	}
}

// offsetsCode maps the group coordinator's errors to an error that a transaction coordinator understands.
func offsetsCode(code protocol.ErrorCode) protocol.ErrorCode {
	switch code {
	case protocol.CoordinatorNotAvailable, protocol.CoordinatorLoadInProgress, protocol.NotCoordinator:
		return protocol.NotLeaderOrFollower
	}
	return code
}

// writing is a WriteTxnMarkers request that waits for its markers to be replicated.
type writing struct {
	mu      sync.Mutex
	resp    *kmsg.WriteTxnMarkersResponse // guarded by mu
	results []*int16                      // the code of each partition in resp, by token
	settled []bool                        // guarded by mu
	left    int                           // guarded by mu; partitions without a result, plus one until sent is called
	timer   coordinator.Handle            // guarded by mu
	reply   func(*kmsg.WriteTxnMarkersResponse)
	// fromCoordinator is set if a kserver coordinator sent the request.
	fromCoordinator bool
}

// newWriting lays out the response in the order of the request.
func newWriting(req *kmsg.WriteTxnMarkersRequest, reply func(*kmsg.WriteTxnMarkersResponse)) *writing {
	w := &writing{resp: kmsg.NewPtrWriteTxnMarkersResponse(), reply: reply}
	w.resp.Markers = make([]kmsg.WriteTxnMarkersResponseMarker, len(req.Markers))
	for i := range req.Markers {
		out := &w.resp.Markers[i]
		out.ProducerID = req.Markers[i].ProducerID
		out.Topics = make([]kmsg.WriteTxnMarkersResponseMarkerTopic, len(req.Markers[i].Topics))
		for j, t := range req.Markers[i].Topics {
			out.Topics[j].Topic = t.Topic
			out.Topics[j].Partitions = make([]kmsg.WriteTxnMarkersResponseMarkerTopicPartition, len(t.Partitions))
			for k, p := range t.Partitions {
				result := &out.Topics[j].Partitions[k]
				result.Partition = p
				w.results = append(w.results, &result.ErrorCode)
			}
		}
	}
	w.settled = make([]bool, len(w.results))
	w.left = len(w.results) + 1
	return w
}

// Reached implements purgatory.Reached.
func (w *writing) Reached(token int32, err error) {
	code := protocol.None
	if err != nil {
		code = replica.KafkaError(err).Code
	}
	w.settle(token, code)
}

// refused records the result for a partition that rejected its marker. A coordinator retries a commit
// marker until it succeeds, so a marker rejected for its epoch counts as a success if its transaction
// has already ended on the partition. refused may block on the disk.
func (w *writing) refused(token int32, code protocol.ErrorCode, p *replica.Partition, marker Marker) {
	if code == protocol.InvalidProducerEpoch && w.fromCoordinator && marker.obsolete(p.Log()) && p.Loaded() {
		code = protocol.None
	}
	w.settle(token, code)
}

// obsolete reports whether the marker's transaction is no longer open in log: the producer has no open
// transaction there, or only a later transaction. A coordinator that has lost the end of its own log
// does not know the later transaction. Hanging aborts that transaction once the marker's transaction
// is complete.
func (m Marker) obsolete(log *engine.Log) bool {
	open := log.OpenTxns()
	i := slices.IndexFunc(open, func(o producer.Info) bool { return o.ProducerID == m.ProducerID })
	if i < 0 {
		return true
	}
	// The producer's latest epoch proves nothing: a later epoch can add records to an open transaction.
	first := open[i].CurrentTxnStartOffset
	info, err := log.Read(first, 1, log.LogEndOffset(), true)
	if err != nil || info.Range == nil {
		return false
	}
	defer info.Range.Release()
	later := false
	err = info.Range.Batches(func(b recordbatch.Batch, _ int) bool {
		later = b.BaseOffset() == first && b.ProducerID() == m.ProducerID && m.precedes(b.ProducerEpoch())
		return false
	})
	return later && err == nil
}

// precedes reports whether records of an epoch belong to a later transaction than the marker's. An
// epoch that has overflowed precedes nothing.
func (m Marker) precedes(epoch int16) bool {
	return m.ProducerEpoch >= 0 && (epoch > m.ProducerEpoch || epoch == m.ProducerEpoch && m.Version >= bumpingTransactions)
}

// settle records the result of one partition. The last result sends the response.
func (w *writing) settle(token int32, code protocol.ErrorCode) {
	w.mu.Lock()
	if w.settled[token] || w.left == 0 {
		w.mu.Unlock()
		return
	}
	w.settled[token] = true
	*w.results[token] = int16(code)
	w.finish()
}

// sent records that all writes have started. timer is the request's timeout.
func (w *writing) sent(timer coordinator.Handle) {
	w.mu.Lock()
	w.timer = timer
	w.finish()
}

// finish decrements left, unlocks mu, and sends the response if nothing is left.
func (w *writing) finish() {
	w.left--
	last, timer := w.left == 0, w.timer
	w.mu.Unlock()
	if last {
		timer.Stop()
		w.reply(w.resp)
	}
}

// timeOut sends the response, with REQUEST_TIMED_OUT for every partition that has no result yet.
func (w *writing) timeOut() {
	w.mu.Lock()
	if w.left == 0 {
		w.mu.Unlock()
		return
	}
	for i := range w.settled {
		if !w.settled[i] {
			*w.results[i] = int16(protocol.RequestTimedOut)
		}
	}
	w.left = 0
	w.mu.Unlock()
	w.reply(w.resp)
}
