package replica

import (
	"errors"
	"time"

	"kserver/cluster/replica/purgatory"
	"kserver/cluster/replica/state"
	"kserver/engine"
	"kserver/engine/index"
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
	// ReadLogEnd reads up to the log end offset, as followers do.
	ReadLogEnd
)

// ConsumerIsolation converts the isolation level of a consumer's request. No level reads past the high
// watermark.
func ConsumerIsolation(level int8) Isolation {
	if Isolation(level) == ReadCommitted {
		return ReadCommitted
	}
	return ReadUncommitted
}

// readBound returns the offset (exclusive) up to which a reader with the given isolation may read.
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

// watchers returns the watchers that wait for readBound(iso) to rise.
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
	CurrentLeaderEpoch int32 // -1 if unknown
	LastFetchedEpoch   int32 // -1 if unknown
	Isolation          Isolation
	// AnyReplica says that a consumer may read from a follower (KIP-392).
	AnyReplica bool
	// SyncReport says that a follower wants no records.
	SyncReport bool
	// EveryBatch says that a consumer also wants the leading batches that have no records for it.
	EveryBatch bool
	// Replica is the id of the fetching follower, if Isolation is ReadLogEnd. ReplicaEpoch is its
	// broker epoch and LogStartOffset its log start offset, each -1 if unknown.
	Replica        int32
	ReplicaEpoch   int64
	LogStartOffset int64
	// Unsynced is how many offsets before Offset the follower has not synced.
	Unsynced int64
}

// FetchResult is the result of reading one partition. A non-nil Range is pinned, and the caller must
// release it.
type FetchResult struct {
	Err              *protocol.Error // nil for success
	Range            *engine.Range
	HighWatermark    int64 // -1 on error, like the next two fields
	LastStableOffset int64
	LogStartOffset   int64
	Diverging        *protocol.EpochEndOffset
	// UnderReplicated tells a follower that a replica may lack records below HighWatermark.
	UnderReplicated bool
	// ReplicatedTo is set with UnderReplicated for a compacted partition: see state.Replication.ReplicatedTo.
	ReplicatedTo int64
	// AppendedMs is set for a follower: see engine.Range.AppendedMs.
	AppendedMs int64
	// AtEnd means that there is nothing to read at the offset, regardless of the byte limits, until
	// the partition signals its watchers again. Signals is the partition's signal count when the read
	// began.
	AtEnd bool
	// Empty means that the range has no record for consumers, and that no record follows it.
	Empty   bool
	Signals uint64
	// Throttled is how long the available records are withheld from a follower. There is no signal
	// when this time ends.
	Throttled time.Duration
	// Redirected means that the consumer should read from the replica Preferred (KIP-392). The result
	// has no records.
	Redirected bool
	Preferred  int32
	// AwaitsRemote means that the records are in tiered storage, and are being downloaded or, with Err,
	// cannot be read now. The partition signals its watchers when that may have changed.
	AwaitsRemote bool
	// Aborted lists the aborted transactions that overlap the range. It is set only for ReadCommitted.
	Aborted []index.AbortedTxn
}

// Read reads up to maxBytes from the partition, starting at the first batch that has records (see
// engine.Log.ReadRecords). With atLeastOne, that batch is returned regardless of its size (KIP-74).
// Read may block on the disk, but never on tiered storage. On a loop, it returns ok == false
// instead, and pins nothing.
func (p *Partition) Read(req *FetchRequest, maxBytes int, atLeastOne bool, here engine.Place) (res FetchResult, ok bool) {
	signals := p.watchers(req.Isolation).Signals()
	if !here.MayWait() && !p.Loaded() {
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
	// An offset past the log end may come from a diverged log. Check that first, so that the reader
	// truncates instead of resetting its offset (KIP-320).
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
		if p.isRemote(req.Offset) {
			res.Err = errOffsetMoved
			return res, true
		}
		if err := p.fetchedBy(req); err != nil {
			return FailedFetch(err), true
		}
		if req.SyncReport {
			return res, true
		}
		res.HighWatermark = p.log.HighWatermark()
		l := p.leadership.Load() // the order matters: the ISR shrinks before the high watermark passes a replica
		if res.UnderReplicated = l.ISR < l.Replicas; res.UnderReplicated && p.log.Config().Compact {
			res.ReplicatedTo = p.replicatedTo()
		}
	}
	bound := p.readBound(req.Isolation)
	res.AtEnd = req.Offset >= bound
	if res.AtEnd && req.Isolation != ReadLogEnd && p.mayBeReplaced(p.leadership.Load()) {
		return FailedFetch(ErrMayBeReplaced), true // the consumer would otherwise wait here for records that go elsewhere
	}
	if noRoom := maxBytes <= 0 && !atLeastOne; res.AtEnd || noRoom {
		return res, true
	}
	if res.Throttled = p.throttled(req); res.Throttled > 0 {
		return res, true
	}
	// A transaction that is aborted after this check began at or above the bound.
	aborts := req.Isolation == ReadCommitted && p.log.MayHaveAborted(req.Offset)
	if !here.MayWait() && aborts && !p.isRemote(req.Offset) {
		return res, false
	}
	info, err := p.readLog(req, min(maxBytes, req.MaxBytes), bound, atLeastOne, here)
	switch {
	case errors.Is(err, engine.ErrWouldBlock):
		return res, false
	case errors.Is(err, engine.ErrOffsetMoved):
		return p.readRemote(req, res, min(maxBytes, req.MaxBytes), bound, atLeastOne, here)
	case err != nil:
		if req.Isolation == ReadLogEnd && errors.Is(err, engine.ErrCorrupt) {
			p.refusedTo(req)
		}
		return FailedFetch(KafkaError(err)), true
	}
	if aborts && info.Range != nil && !planted.Is(planted.AbortsUntold) {
		// Transactions that ended before the range are left out, regardless of what their producers
		// wrote later.
		if res.Aborted, err = info.Range.AbortedTxns(max(req.Offset, info.StartOffset), bound); err != nil {
			info.Range.Release()
			return FailedFetch(KafkaError(err)), true
		}
	}
	if req.Isolation == ReadLogEnd && info.Range != nil && p.leadership.Load().LeaderThrottled {
		p.m.leading.Record(info.Range.Len(), p.m.cfg.Clock.Now())
	}
	if req.Isolation == ReadLogEnd && info.Range != nil {
		info.Range.SetForReplica()
		res.AppendedMs = info.Range.AppendedMs()
		p.sentTo(req, info.Size)
		p.noteSent(req.Replica)
	} else if info.Range != nil {
		info.Range.SetForConsumer()
	}
	if info.Range != nil && (req.Isolation != ReadLogEnd || req.Offset >= res.HighWatermark) { // not for a replica that is rebuilt
		info.Range.AllowMemory()
	}
	res.Range, res.Empty = info.Range, info.Empty && req.Isolation != ReadLogEnd && !req.EveryBatch
	return res, true
}

// readLog reads the log: every batch for a follower, and from the first batch that has records for a
// consumer.
func (p *Partition) readLog(req *FetchRequest, maxBytes int, bound int64, atLeastOne bool, here engine.Place) (engine.ReadInfo, error) {
	switch {
	case req.Isolation != ReadLogEnd && !req.EveryBatch:
		return p.log.ReadRecords(req.Offset, maxBytes, bound, atLeastOne, here)
	case !here.MayWait():
		return p.log.ReadOnLoop(req.Offset, maxBytes, bound, atLeastOne)
	}
	return p.log.Read(req.Offset, maxBytes, bound, atLeastOne)
}

// FailedFetch is the result of a partition that failed with err.
func FailedFetch(err *protocol.Error) FetchResult {
	return FetchResult{Err: err, HighWatermark: -1, LastStableOffset: -1, LogStartOffset: -1}
}

// Available returns the number of bytes that a reader at req.Offset could get now. older is true if
// the offset is in an older segment than the reader's bound; the fetch should then stop waiting.
// So it is for remote records, once they are downloaded.
// Available never blocks on the disk: for a log that is not loaded it also sets older.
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
	if p.isRemote(req.Offset) {
		return 0, p.remoteReady(req, bound), nil
	}
	bytes, older = p.log.BytesAvailable(req.Offset, bound)
	// If the bound is far from the log end, the estimate comes from the sparse index, and may be 0 although there is a batch.
	return min(max(bytes, 1), int64(req.MaxBytes)), older, nil
}

// fetchedBy records how far a follower has synced.
func (p *Partition) fetchedBy(req *FetchRequest) *protocol.Error {
	now := p.m.awake.Now().UnixMilli()
	p.mu.Lock()
	if !p.state.Leads() {
		p.mu.Unlock()
		return errNotLeader
	}
	out, err := p.state.Fetched(state.Fetch{
		Follower: req.Replica, BrokerEpoch: req.ReplicaEpoch, LogStart: req.LogStartOffset, Synced: req.Offset - req.Unsynced,
		Next: req.Offset, Report: req.SyncReport, Excluded: p.excludes(req.Replica),
	}, p.log.LogEndOffset(), now)
	if out.Confirmed {
		p.m.timings.confirmed(req.Replica, out.Took)
	}
	due := p.advance()
	started := p.takeCompletedDeletions()
	p.mu.Unlock()
	p.notify(due)
	started.Done(nil)
	if out.MayJoin {
		p.reviewISR()
	}
	switch {
	case err == nil:
		return nil
	case err == state.ErrNoFollower && req.CurrentLeaderEpoch >= 0: // without an epoch, it is unknown which side has stale metadata
		return errUnknownEpoch
	}
	return errNotLeader
}

// Watch adds a watcher for changes that are visible with the given isolation. Forget removes it.
func (p *Partition) Watch(iso Isolation, w purgatory.Watcher, token int32) {
	p.watchers(iso).Watch(w, token)
}

// Signals returns the signal count for the given isolation; see purgatory.Watchers.
func (p *Partition) Signals(iso Isolation) uint64 { return p.watchers(iso).Signals() }

// Forget removes a watcher added with the same token.
func (p *Partition) Forget(iso Isolation, w purgatory.Watcher, token int32) {
	p.watchers(iso).Forget(w, token)
}

// Watching returns the number of consumer fetches that wait for the partition.
func (p *Partition) Watching() int { return p.consumers.Len() }
