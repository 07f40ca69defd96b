package share

import (
	"slices"

	"kserver/cluster/purgatory"
	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// Fetch is a member's request for records of a partition.
type Fetch struct {
	Member string
	// Records is how many the member wants. It gets whole batches, and so may get more, unless Exact is set (KIP-1206).
	Records int64
	Exact   bool
	// Batch is how many records had best be acknowledged together.
	Batch int64
	// Bytes bounds the records, except for the first batch if AtLeastOne is set.
	Bytes      int
	AtLeastOne bool
}

// Acquired is a run of records that a member has got. Both offsets are inclusive.
type Acquired struct {
	First, Last int64
	Deliveries  int16 // this one included
}

// Fetched is what a member gets. Range, when not nil, holds the records; the caller releases it.
type Fetched struct {
	Range    *engine.Range
	Acquired []Acquired
	Err      *protocol.Error
}

// Count is the number of records.
func (f *Fetched) Count() (n int64) {
	for _, a := range f.Acquired {
		n += a.Last - a.First + 1
	}
	return n
}

// mostTries bounds how often a fetch looks for free records while other members take them.
const mostTries = 10

// Fetch gives a member records that are free. Without any the result is empty. It may wait for the disk.
func (p *Partition) Fetch(req *Fetch) Fetched {
	s := p.m.cfg.Settings(p.key.Group)
	l := p.limits()
	isolation := isolationOf(s)
	for range mostTries {
		p.mu.Lock()
		if p.gone != nil {
			defer p.mu.Unlock()
			return Fetched{Err: forFetch(p.gone)}
		}
		if p.records == nil || p.records.full(l) {
			p.mu.Unlock()
			return Fetched{}
		}
		from := p.records.nextOffset()
		p.mu.Unlock()
		read, _ := p.log.Read(&replica.FetchRequest{
			Offset: from, MaxBytes: req.Bytes, CurrentLeaderEpoch: p.epoch, LastFetchedEpoch: -1, Isolation: isolation,
		}, req.Bytes, req.AtLeastOne, false)
		switch {
		case read.Err != nil && read.Err.Code == protocol.OffsetOutOfRange && p.follow(from):
			continue
		case read.Err != nil:
			p.leave(read.Err)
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

// follow moves the records to the start of the log, if that is above from.
func (p *Partition) follow(from int64) bool {
	start := p.log.Log().LogStartOffset()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.records.moveStart(start)
	return start > from
}

// acquire gives a member free records of what was read. again says that there were none, and may be elsewhere.
func (p *Partition) acquire(req *Fetch, l *limits, from int64, read *replica.FetchResult) (_ Fetched, again bool) {
	a := acquisition{member: req.Member, from: from, records: req.Records, exact: req.Exact, batch: req.Batch}
	var err error
	if a.log, err = scan(read.Range, from, min(req.Records, int64(l.locks)), read.Aborted); err != nil {
		read.Range.Release()
		return Fetched{Err: replica.KafkaError(err)}, false
	}
	p.mu.Lock()
	if p.gone != nil {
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
		return Fetched{}, moved
	}
	skip, n := extent(a.log, got.Acquired[0].First, got.Acquired[len(got.Acquired)-1].Last)
	got.Range.Cut(skip, n)
	p.m.metrics.Delivered.Add(got.Count())
	return got, false
}

// scan looks at the batches of a range until it has seen as many records from offset from on.
func scan(r *engine.Range, from, records int64, aborted []engine.AbortedTxn) (log []logBatch, err error) {
	err = r.Batches(func(h recordbatch.Batch, bytes int) bool {
		b := logBatch{first: h.BaseOffset(), last: h.LastOffset(), bytes: bytes}
		b.hidden = h.IsControl() || h.Count() == 0 || h.IsTransactional() && slices.ContainsFunc(aborted, func(t engine.AbortedTxn) bool {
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

// extent is the place, in bytes, of the batches with the records from first to last.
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

// Watch has w signalled when the partition may have records for members again. Signals tells how often that was, see
// purgatory.Watchers; Forget ends it.
func (p *Partition) Watch(w purgatory.Watcher, token int32) {
	p.watchers.Watch(w, token)
	p.log.Watch(replica.ReadUncommitted, w, token)
}

// Signals is how often watchers were signalled.
func (p *Partition) Signals() uint64 {
	return p.watchers.Signals() + p.log.Signals(replica.ReadUncommitted)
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

// forFetch is why a partition is gone as a fetch may say it. Consumers fail at codes that Kafka does not send.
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
