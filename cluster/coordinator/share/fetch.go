package share

import (
	"slices"

	"kserver/cluster/replica"
	"kserver/cluster/replica/purgatory"
	"kserver/engine"
	"kserver/engine/index"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// Fetch is a member's request for records of a partition.
type Fetch struct {
	Member string
	// Records is the number of records requested. The member gets whole batches, so it may get more,
	// unless Exact is set (KIP-1206).
	Records int64
	Exact   bool
	// Batch is the preferred number of records to acknowledge together.
	Batch int64
	// Bytes limits the size of the records. With AtLeastOne, the first batch may exceed it.
	Bytes      int
	AtLeastOne bool
}

// Acquired is a range of records that a member has acquired. Both offsets are inclusive.
type Acquired struct {
	First, Last int64
	Deliveries  int16 // delivery count, including this delivery
}

// Fetched is the result of a Fetch. A non-nil Range holds the records, and the caller must release it.
type Fetched struct {
	Range    *engine.Range
	Acquired []Acquired
	Err      *protocol.Error
	// AwaitsRemote is that of replica.FetchResult: the fetch should keep waiting, even if Err is set.
	AwaitsRemote bool
}

// Count is the number of records.
func (f *Fetched) Count() (n int64) {
	for _, a := range f.Acquired {
		n += a.Last - a.First + 1
	}
	return n
}

// maxFetchAttempts limits the attempts of a fetch that competes with other members for available records.
const maxFetchAttempts = 10

// Fetch acquires available records for a member. The result is empty if there are none. It may block
// on the disk.
func (p *Partition) Fetch(req *Fetch) Fetched {
	s := p.m.cfg.Settings(p.key.Group)
	l := p.limits()
	isolation := isolationOf(s)
	for range maxFetchAttempts {
		p.mu.Lock()
		if p.closeErr != nil {
			defer p.mu.Unlock()
			return Fetched{Err: forFetch(p.closeErr)}
		}
		if p.records == nil || p.records.full(l) {
			p.mu.Unlock()
			return Fetched{}
		}
		from := p.records.nextOffset()
		p.mu.Unlock()
		read, _ := p.log.Read(&replica.FetchRequest{
			Offset: from, MaxBytes: req.Bytes, CurrentLeaderEpoch: p.epoch, LastFetchedEpoch: -1, Isolation: isolation,
		}, req.Bytes, req.AtLeastOne, engine.OnWorker)
		switch {
		case read.Err != nil && read.Err.Code == protocol.OffsetOutOfRange:
			if p.follow(from) {
				continue
			}
			return Fetched{} // the start offset is beyond the log end: as in Kafka, the group waits for the log to reach it
		case read.AwaitsRemote:
			return Fetched{Err: read.Err, AwaitsRemote: true}
		case read.Err == replica.ErrMayBeReplaced: // the leader epoch may go on, and other members keep what they have acquired
			return Fetched{Err: read.Err}
		case read.Err != nil:
			p.close(read.Err)
			return Fetched{Err: read.Err}
		case read.Range == nil:
			return Fetched{}
		}
		got, again := p.acquire(req, l, from, &read)
		if !again {
			return got
		}
	}
	return Fetched{}
}

// follow advances the start offset to the log start offset, and reports whether the log start offset
// is above the offset from.
func (p *Partition) follow(from int64) bool {
	start := p.log.Log().LogStartOffset()
	p.change(func(records *inFlight) bool {
		records.moveStart(start)
		records.unsaved = records.unsaved || start > from
		return start > from
	})
	return start > from
}

// acquire acquires available records from the range that was read. again is true if the range had
// none, but another read may find some.
func (p *Partition) acquire(req *Fetch, l *limits, from int64, read *replica.FetchResult) (_ Fetched, again bool) {
	a := acquisition{member: req.Member, from: from, records: req.Records, exact: req.Exact, batch: req.Batch}
	var err error
	if a.log, err = scan(read.Range, from, min(req.Records, int64(l.locks)), read.Aborted); err != nil {
		read.Range.Release()
		return Fetched{Err: replica.KafkaError(err)}, false
	}
	p.mu.Lock()
	if p.closeErr != nil {
		p.mu.Unlock()
		read.Range.Release()
		return Fetched{}, true
	}
	a.until = p.m.cfg.Clock.Now().Add(l.lock)
	got := Fetched{Range: read.Range, Acquired: p.records.acquire(&a, l)}
	p.setTimer(p.records.deadline())
	moved := p.records.nextOffset() != from
	p.mu.Unlock()
	if len(got.Acquired) == 0 {
		read.Range.Release()
		p.store() // no acknowledgement will store the markers that were passed, and they would count as lag
		return Fetched{}, moved
	}
	skip, n := extent(a.log, got.Acquired[0].First, got.Acquired[len(got.Acquired)-1].Last)
	got.Range.Cut(skip, n)
	p.m.metrics.Delivered.Add(got.Count())
	return got, false
}

// scan reads the batch headers of a range until it has seen the given number of records at or after
// the offset from.
func scan(r *engine.Range, from, records int64, aborted []index.AbortedTxn) (log []logBatch, err error) {
	err = r.Batches(func(h recordbatch.Batch, bytes int) bool {
		b := logBatch{first: h.BaseOffset(), last: h.LastOffset(), bytes: bytes}
		b.hidden = h.IsControl() || h.Count() == 0 || h.IsTransactional() && slices.ContainsFunc(aborted, func(t index.AbortedTxn) bool {
			return t.ProducerID == h.ProducerID() && t.FirstOffset <= b.first && b.last < t.LastOffset
		})
		log = append(log, b)
		if !b.hidden {
			records -= b.last - max(b.first, from) + 1
		}
		return records > 0
	})
	return log, err
}

// extent returns the byte position and length of the batches that hold the offsets first to last.
func extent(log []logBatch, first, last int64) (skip, n int) {
	for i := range log {
		switch b := &log[i]; {
		case b.last < first:
			skip += b.bytes
		case b.first <= last:
			n += b.bytes
		}
	}
	return skip, n
}

// GiveBack undoes a Fetch whose result does not reach the member. It releases the range.
func (p *Partition) GiveBack(member string, f *Fetched) {
	if f.Range == nil {
		return
	}
	f.Range.Release()
	p.change(func(records *inFlight) bool { return records.giveBack(member, f.Acquired) })
}

// Watch registers w to be signalled when records may have become available. See also Signals, Forget
// and purgatory.Watchers.
func (p *Partition) Watch(w purgatory.Watcher, token int32) {
	p.watchers.Watch(w, token)
	p.log.Watch(replica.ReadUncommitted, w, token)
}

// Forget removes a watcher.
func (p *Partition) Forget(w purgatory.Watcher, token int32) {
	p.watchers.Forget(w, token)
	p.log.Forget(replica.ReadUncommitted, w, token)
}

func isolationOf(s Settings) replica.Isolation {
	if s.ReadCommitted {
		return replica.ReadCommitted
	}
	return replica.ReadUncommitted
}

// forFetch maps the error that closed a Partition to a code that is valid in a ShareFetch response.
// Consumers fail on codes that Kafka does not send.
func forFetch(err *protocol.Error) *protocol.Error {
	switch err.Code {
	case protocol.NotLeaderOrFollower, protocol.FencedLeaderEpoch, protocol.UnknownTopicOrPartition, protocol.UnknownTopicID,
		protocol.OffsetNotAvailable, protocol.KafkaStorageError, protocol.CorruptMessage, protocol.UnknownServerError:
		return err
	case protocol.CoordinatorNotAvailable, protocol.NotCoordinator, protocol.CoordinatorLoadInProgress:
		return protocol.Errorf(protocol.OffsetNotAvailable, "%s", err.Text())
	}
	return protocol.Errorf(protocol.UnknownServerError, "%s", err.Text())
}
