package replica

import (
	"errors"
	"time"

	"kserver/cluster/purgatory"
	"kserver/engine"
	"kserver/internal/planted"
	"kserver/protocol"
)

// Isolation selects what a reader may see.
type Isolation int8

const (
	// ReadUncommitted reads up to the high watermark.
	ReadUncommitted Isolation = iota
	// ReadCommitted reads up to the last stable offset.
	ReadCommitted
	// ReadLogEnd reads all there is, as followers do.
	ReadLogEnd
)

// ConsumerIsolation is what the isolation level in a consumer's request means. No level reads past the high watermark.
func ConsumerIsolation(level int8) Isolation {
	if Isolation(level) == ReadCommitted {
		return ReadCommitted
	}
	return ReadUncommitted
}

// readBound is the exclusive end of what a reader of the isolation sees.
func (p *Partition) readBound(iso Isolation) int64 {
	switch iso {
	case ReadCommitted:
		if planted.Is(planted.ReadsOpen) {
			return p.log.HighWatermark()
		}
		return p.log.LastStableOffset()
	case ReadLogEnd:
		return p.log.LogEndOffset()
	}
	if planted.Is(planted.ReadsAhead) {
		return p.log.LogEndOffset()
	}
	return p.log.HighWatermark()
}

// watchers are those who wait for that bound to rise.
func (p *Partition) watchers(iso Isolation) *purgatory.Watchers {
	if iso == ReadLogEnd {
		return &p.followers
	}
	return &p.consumers
}

// FetchRequest is what a consumer or a follower asks of one partition.
type FetchRequest struct {
	Offset             int64
	MaxBytes           int   // byte limit of this partition
	CurrentLeaderEpoch int32 // -1 unknown
	LastFetchedEpoch   int32 // -1 unknown
	Isolation          Isolation
	// AnyReplica says that a consumer may read from a follower (KIP-392).
	AnyReplica bool
	// Replica is the follower that asks, with ReadLogEnd, and ReplicaEpoch its broker epoch, -1 unknown.
	// LogStartOffset is where its log begins, -1 unknown.
	Replica        int32
	ReplicaEpoch   int64
	LogStartOffset int64
}

// FetchResult is the answer of one partition. Range, when not nil, is pinned
// and owned by the caller, who releases it.
type FetchResult struct {
	Err              *protocol.Error // nil for success
	Range            *engine.Range
	HighWatermark    int64 // -1 on error, as the two below
	LastStableOffset int64
	LogStartOffset   int64
	Diverging        *protocol.EpochEndOffset
	// UnderReplicated tells a follower that a replica may lack records below HighWatermark.
	UnderReplicated bool
	// AtEnd says that there is nothing to read at the offset, whatever the limits, until
	// the partition signals its watchers again; Signals is how often it had when the
	// read began.
	AtEnd bool
	// Empty says that consumers get no record of the range, and that none follows it.
	Empty   bool
	Signals uint64
	// Throttled is for how long a follower gets none of the records that are there. No signal comes
	// when that time is over.
	Throttled time.Duration
	// Elsewhere says that the consumer had better read from the replica Preferred (KIP-392). It gets no
	// records here.
	Elsewhere bool
	Preferred int32
	// Aborted, for ReadCommitted only: the aborted transactions with something in the range.
	Aborted []engine.AbortedTxn
}

// Read reads up to maxBytes of the partition, from the first batch with records on
// (see engine.Log.ReadRecords); with atLeastOne that batch comes whole whatever its
// size (KIP-74). It may wait for the disk unless noWait is set: then ok is false when
// it would have to, and nothing is pinned.
func (p *Partition) Read(req *FetchRequest, maxBytes int, atLeastOne, noWait bool) (res FetchResult, ok bool) {
	signals := p.watchers(req.Isolation).Signals()
	if noWait && !p.Loaded() {
		return res, false
	}
	if _, err := p.check(req.CurrentLeaderEpoch, req.AnyReplica); err != nil {
		return FailedFetch(err), true
	}
	res = FetchResult{
		HighWatermark:    p.log.HighWatermark(),
		LastStableOffset: p.log.LastStableOffset(),
		LogStartOffset:   p.log.LogStartOffset(),
		Signals:          signals,
	}
	if req.Offset < res.LogStartOffset {
		return FailedFetch(errOffsetOutOfRange), true
	}
	// An offset beyond the end may be that of a log that has diverged, which is
	// to be told, and truncates, not resets, the reader (KIP-320).
	if req.LastFetchedEpoch >= 0 && !planted.Is(planted.DivergenceIgnored) {
		epoch, end := p.endOfEpoch(req.LastFetchedEpoch)
		switch {
		case epoch < 0 || end < 0:
			return FailedFetch(errOffsetOutOfRange), true
		case epoch < req.LastFetchedEpoch || end < req.Offset:
			res.Diverging = &protocol.EpochEndOffset{Epoch: epoch, EndOffset: end}
			return res, true
		}
	}
	if req.Offset > p.log.LogEndOffset() {
		return FailedFetch(errOffsetOutOfRange), true
	}
	if req.Isolation == ReadLogEnd {
		if err := p.fetchedBy(req); err != nil {
			return FailedFetch(err), true
		}
		res.HighWatermark = p.log.HighWatermark()
		l := p.leadership.Load() // in this order: the ISR shrinks before the high watermark passes a replica
		res.UnderReplicated = l.ISR < l.Replicas
	}
	bound := p.readBound(req.Isolation)
	if res.AtEnd = req.Offset >= bound; res.AtEnd || maxBytes <= 0 && !atLeastOne {
		return res, true
	}
	if res.Throttled = p.throttled(req); res.Throttled > 0 {
		return res, true
	}
	committed := req.Isolation == ReadCommitted
	if noWait && committed && p.log.MayHaveAborted(req.Offset) {
		return res, false
	}
	info, err := p.readLog(req, min(maxBytes, req.MaxBytes), bound, atLeastOne, noWait)
	switch {
	case errors.Is(err, engine.ErrWouldBlock):
		return res, false
	case err != nil:
		return FailedFetch(KafkaError(err)), true
	}
	if committed && info.Range != nil && !planted.Is(planted.AbortsUntold) {
		// A transaction that ended before the range is not aborted in it, whatever its producer did since.
		if res.Aborted, err = info.Range.AbortedTxns(max(req.Offset, info.StartOffset), bound); err != nil {
			info.Range.Release()
			return FailedFetch(KafkaError(err)), true
		}
	}
	if req.Isolation == ReadLogEnd && info.Range != nil && p.leadership.Load().LeaderThrottled {
		p.m.leading.spend(info.Range.Len(), p.m.cfg.Clock.Now())
	}
	res.Range, res.Empty = info.Range, info.Empty && req.Isolation != ReadLogEnd
	return res, true
}

// readLog reads what the reader needs of the log: a follower every batch, a consumer from the first
// batch with records on.
func (p *Partition) readLog(req *FetchRequest, maxBytes int, bound int64, atLeastOne, noWait bool) (engine.ReadInfo, error) {
	switch {
	case req.Isolation != ReadLogEnd:
		return p.log.ReadRecords(req.Offset, maxBytes, bound, atLeastOne, noWait)
	case noWait:
		return p.log.ReadNoWait(req.Offset, maxBytes, bound, atLeastOne)
	}
	return p.log.Read(req.Offset, maxBytes, bound, atLeastOne)
}

// FailedFetch is the result of a partition that failed with err.
func FailedFetch(err *protocol.Error) FetchResult {
	return FetchResult{Err: err, HighWatermark: -1, LastStableOffset: -1, LogStartOffset: -1}
}

// Available is the number of bytes a reader at req.Offset could get now, and
// whether its offset lies in an older segment than the end of what it may see:
// a wait for more bytes is over in that case. It never waits for the disk; of a log
// that is not loaded nothing is known, and a wait is over, too.
func (p *Partition) Available(req *FetchRequest) (bytes int64, older bool, err *protocol.Error) {
	if !p.Loaded() {
		return 0, true, nil
	}
	if _, err := p.check(req.CurrentLeaderEpoch, req.AnyReplica); err != nil {
		return 0, false, err
	}
	bound := p.readBound(req.Isolation)
	if req.Offset < p.log.LogStartOffset() || req.Offset > p.log.LogEndOffset() {
		return 0, false, errOffsetOutOfRange
	}
	if req.Offset >= bound || p.throttled(req) > 0 {
		return 0, false, nil
	}
	bytes, older = p.log.BytesAvailable(req.Offset, bound)
	return min(bytes, int64(req.MaxBytes)), older, nil
}

// fetchedBy notes that a follower has all before the offset that it asks for.
func (p *Partition) fetchedBy(req *FetchRequest) *protocol.Error {
	now := p.m.awake.Now().UnixMilli()
	p.mu.Lock()
	if !p.state.leading {
		p.mu.Unlock()
		return errNotLeader
	}
	err := p.state.fetched(req.Replica, req.ReplicaEpoch, req.LogStartOffset, req.Offset, p.log.LogEndOffset(), now)
	if err == errUnknownEpoch && req.CurrentLeaderEpoch < 0 {
		err = errNotLeader // without an epoch nobody can say which of the two is behind
	}
	mayJoin := err == nil && !p.state.others.changing && !p.state.others.find(req.Replica).inSync
	acked, rose := p.advance()
	started := p.startedAnew()
	p.mu.Unlock()
	p.tell(acked, rose)
	started.Done(nil)
	if mayJoin {
		p.reviewISR()
	}
	return err
}

// Watch adds a watcher of what a reader of the isolation sees; Forget removes it.
func (p *Partition) Watch(iso Isolation, w purgatory.Watcher, token int32) {
	p.watchers(iso).Watch(w, token)
}

// Signals is how often the partition has signalled those watchers: see purgatory.Watchers.
func (p *Partition) Signals(iso Isolation) uint64 { return p.watchers(iso).Signals() }

// Forget removes a watcher added with the same token.
func (p *Partition) Forget(iso Isolation, w purgatory.Watcher, token int32) {
	p.watchers(iso).Forget(w, token)
}

// Watching is the number of consumers' fetches that wait for the partition.
func (p *Partition) Watching() int { return p.consumers.Len() }
