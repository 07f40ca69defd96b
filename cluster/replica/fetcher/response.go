package fetcher

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/engine"
	"kserver/internal/serial"
	"kserver/protocol"
)

// A response is processed in two passes. The first runs on the thread that has read it. A connection's goroutine may wait for the disk,
// and takes all partitions. An event loop leaves those that would block to a second pass, on the executor's goroutine.

// loopBytes is how many bytes of a response an event loop appends, at most. That takes about a millisecond.
const loopBytes = engine.CommitGroupBytes

// response is the result of the fetch with the given number.
type response struct {
	number  int
	request *peer.BufferedRequest
	body    *kmsg.FetchResponse
	err     error
}

// receive is called on the thread that has read a response, or on any other after an error.
func (f *fetcher) receive(r *response) {
	if r.err == nil {
		f.cfg.Contacts.Responded(f.leader)
	}
	serial.Begin(f.exec, func() func() { return f.handleResponse(r) })
}

// handleResponse does the first pass, and returns the second, or nil if none is needed.
func (f *fetcher) handleResponse(r *response) (secondPass func()) {
	f.inFlight--
	if f.closed || !f.continueSession(r) {
		f.fetch()
		return nil
	}
	f.processing = &syncWait{f: f, began: f.cfg.Clock.Now()}
	f.processing.pending.Store(1)
	if f.processPartitions(f.place, r) == nil {
		f.finishResponse(r)
		return nil
	}
	return func() {
		_ = f.processPartitions(engine.OnWorker, r) // nothing would block there
		f.finishResponse(r)
	}
}

// continueSession applies what a response says of the fetch session, and reports whether it has partitions to process.
func (f *fetcher) continueSession(r *response) bool {
	overtaken := r.number != f.sent // a later fetch has already continued the session
	switch {
	case overtaken:
		return r.err == nil && r.body.ErrorCode == 0
	case r.err != nil:
		f.cfg.Logger.Debug("fetch from a leader failed", "leader", f.leader, "err", r.err)
		f.session = 0
		f.pause()
		return false
	case r.body.ErrorCode != 0: // the session is lost; start a new one
		f.session = 0
		if c := protocol.ErrorCode(r.body.ErrorCode); c != protocol.FetchSessionIDNotFound && c != protocol.InvalidFetchSessionEpoch {
			f.cfg.Logger.Warn("the leader rejected a replica fetch", "leader", f.leader, "err", c)
			f.pause()
		}
		return false
	case f.session != r.body.SessionID:
		f.session, f.epoch, f.sessionless = r.body.SessionID, protocol.InitialSessionEpoch+1, r.body.SessionID == protocol.NoSession
	}
	return true
}

// processPartitions processes the partitions that wait for the response. Those that would block stay in it, and the result is then
// engine.ErrWouldBlock.
func (f *fetcher) processPartitions(here engine.Place, r *response) (blocked error) {
	for i := range r.body.Topics {
		t := &r.body.Topics[i]
		left := t.Partitions[:0]
		for j := range t.Partitions {
			data := &t.Partitions[j]
			part := f.parts[metadata.PartitionID{TopicID: t.TopicID, Index: data.Partition}]
			if part == nil || !part.awaits(r.number) {
				continue
			}
			f.cfg.Yield("processing a fetched partition")
			if here.MayWait() {
				f.processPartition(part, data)
			} else if err := f.appendOnLoop(part, data); err != nil {
				left, blocked = append(left, *data), err
			}
		}
		t.Partitions = left
	}
	return blocked
}

// appendOnLoop is the usual case of processPartition: an in-sync replica appends a few records. Anything else would block.
func (f *fetcher) appendOnLoop(part *partition, data *kmsg.FetchResponseTopicPartition) error {
	switch {
	case data.ErrorCode != 0, data.DivergingEpoch.EndOffset >= 0,
		!part.replica.CaughtUp(data.HighWatermark), data.LogStartOffset > part.log.LogStartOffset(),
		f.processing.bytes+len(data.RecordBatches) > loopBytes, protocol.AppendedMs(data) != 0:
		return engine.ErrWouldBlock
	case len(data.RecordBatches) > 0:
		info, err := part.writer().Replicate(engine.OnLoop, data.RecordBatches, &f.commits)
		if err != nil {
			return engine.ErrWouldBlock // the second pass tries again, and handles any other error
		}
		f, part = f.appended(part, data, info)
	}
	f.takeOffsets(part, data)
	return nil
}

// finishResponse does what the partitions of a response share, and releases its bytes.
func (f *fetcher) finishResponse(r *response) {
	r.request.Release()
	f.commit()
	f.truncate()
	f.fetchLogStartOffsets()
	w := f.processing
	f.processing, f.syncing, f.unsyncedBytes = nil, f.syncing+1, f.unsyncedBytes+w.bytes
	if w.pending.Add(-1) == 0 {
		w.done()
	} else {
		f.fetch()
	}
}
