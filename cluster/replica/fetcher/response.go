package fetcher

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/engine"
	"kserver/internal/serial"
	"kserver/protocol"
)

// A response is processed in two passes. The first never waits, so the event loop that has read the response does it. It takes the
// partitions that only need a write to the page cache. The second pass has all others, and runs on the executor's goroutine.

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
	if f.brief {
		serial.Begin(f.exec, func() func() { return f.handleResponse(r) })
		return
	}
	serial.Run(f.exec, func() { // the connection has no other request, so its goroutine may wait for the disk
		if secondPass := f.handleResponse(r); secondPass != nil {
			secondPass()
		}
	})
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
	if f.brief && f.eachPartition(r, f.processAtOnce) {
		f.finishResponse(r)
		return nil
	}
	return func() {
		f.eachPartition(r, func(part *partition, data *kmsg.FetchResponseTopicPartition) bool {
			f.processPartition(part, data)
			return true
		})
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

// eachPartition offers the partitions that wait for the response to process, which reports whether it has taken one. The others stay in
// the response. eachPartition reports whether none is left.
func (f *fetcher) eachPartition(r *response, process func(*partition, *kmsg.FetchResponseTopicPartition) bool) (all bool) {
	all = true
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
			if !process(part, data) {
				left, all = append(left, *data), false
			}
		}
		t.Partitions = left
	}
	return all
}

// processAtOnce is processPartition for an event loop. It returns false, and changes nothing, if any step might wait.
func (f *fetcher) processAtOnce(part *partition, data *kmsg.FetchResponseTopicPartition) bool {
	switch {
	case data.ErrorCode != 0, data.DivergingEpoch.EndOffset >= 0:
		return false
	case !part.replica.InStep(data.HighWatermark), data.LogStartOffset > part.log.LogStartOffset():
		return false
	case f.processing.bytes+len(data.RecordBatches) > loopBytes, protocol.AppendedMs(data) != 0:
		return false
	}
	if len(data.RecordBatches) > 0 {
		info, err := f.commits.TryAppendAsFollower(part.log, data.RecordBatches, part.epoch)
		if err != nil {
			return false // the second pass tries again, and handles the error
		}
		f, part = f.appended(part, data, info)
	}
	f.takeOffsets(part, data)
	return true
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
