package replica

import (
	"errors"

	"kserver/engine"
	"kserver/engine/index"
	"kserver/protocol"
)

// Remote reads the records in tiered storage. No method waits for the object store. After an error,
// which is ErrRemotePending while a download is under way, the waiter is woken when it is worth asking
// again.
type Remote interface {
	// Read is engine.Log.ReadRecords for remote records. It may block on the local disk.
	Read(RemoteID, *RemoteRead, RemoteWaiter) (RemoteRecords, error)
	// Prepare starts the downloads that Read needs, and returns nil if it needs none. It does not block.
	Prepare(RemoteID, *RemoteRead, RemoteWaiter) error
	// OffsetForTimestamp finds the first record whose timestamp is ts (ms) or later, and LargestTimestamp
	// the largest timestamp, or -1. Both may block on the local disk.
	OffsetForTimestamp(_ RemoteID, _ *RemoteSearch, ts int64, _ RemoteWaiter) (_ OffsetAndTimestamp, ok bool, _ error)
	LargestTimestamp(RemoteID, *RemoteSearch, RemoteWaiter) (int64, error)
	// Uploaded returns the offset after the last remote record. ok is false if none is known.
	Uploaded(RemoteID) (end int64, ok bool)
}

// RemoteID identifies a partition in tiered storage.
type RemoteID struct {
	Topic     [16]byte
	Partition int32
}

// RemoteWaiter is woken by a Remote, on any goroutine. It is comparable, and Wake does not block.
type RemoteWaiter = interface{ Wake() }

// RemoteRead describes a read of the batches from Offset up to UpTo (exclusive).
type RemoteRead struct {
	Offset, UpTo int64
	MaxBytes     int
	AtLeastOne   bool
	Place        engine.Place // on a loop, the read waits for no local disk
	EveryBatch   bool         // as in FetchRequest
	Committed    bool         // list the aborted transactions
	// EpochAt returns this replica's leader epoch at an offset, or -1. It does not block. Remote records
	// of another epoch are refused.
	EpochAt func(offset int64) int32
}

// RemoteRecords is the result of a remote read, with the meaning of the same fields of FetchResult.
type RemoteRecords struct {
	Range   *engine.Range
	Aborted []index.AbortedTxn
	// Hole means that no batch holds an offset from Offset up to UpTo, as after compaction.
	Hole bool
}

// RemoteSearch describes a search among the offsets from From up to UpTo (exclusive).
type RemoteSearch struct {
	From, UpTo int64
	EpochAt    func(offset int64) int32
}

// ErrRemotePending means that the answer needs remote data that is being downloaded. Its code is
// retriable.
var ErrRemotePending = protocol.Errorf(protocol.OffsetNotAvailable, "The records are being downloaded from tiered storage.")

var (
	errOffsetMoved  = protocol.Errorf(protocol.OffsetMovedToTieredStorage, "The requested offset is moved to tiered storage.")
	errRemoteFailed = protocol.Errorf(protocol.KafkaStorageError, "Cannot read from tiered storage; the broker's log has the reason.")
	errNoStore      = protocol.Errorf(protocol.KafkaStorageError,
		"The records are in tiered storage, and this broker has no remote.log.storage.url.")
)

// remoteError converts an error of a Remote. Every failure is retriable: the records still exist, or can
// be put back, and OFFSET_OUT_OF_RANGE would make consumers skip them.
func remoteError(err error) *protocol.Error {
	if coded, ok := err.(*protocol.Error); ok && (coded == ErrRemotePending || coded == errNoStore) {
		return coded
	}
	return errRemoteFailed
}

// consumersOf is a Partition as the RemoteWaiter of its fetches.
type consumersOf Partition

// Wake implements RemoteWaiter.
func (p *consumersOf) Wake() { p.consumers.Signal() }

func (p *Partition) remoteID() RemoteID { return RemoteID{p.TopicID(), p.TopicPartition().Partition} }

// isRemote reports whether only tiered storage has an offset of the log.
func (p *Partition) isRemote(offset int64) bool {
	return offset < p.log.LocalLogStartOffset() && offset >= p.log.LogStartOffset()
}

// remoteRead describes the read of a fetch offset below the local log start offset. It ends there, since
// only the remote records below that offset are known to be this replica's.
func (p *Partition) remoteRead(req *FetchRequest, bound int64) *RemoteRead {
	return &RemoteRead{
		Offset: req.Offset, UpTo: min(bound, p.log.LocalLogStartOffset()), Committed: req.Isolation == ReadCommitted,
		EveryBatch: req.EveryBatch, EpochAt: p.log.EpochForOffset,
	}
}

// readRemote completes res, the result of a Read below the local log start offset.
func (p *Partition) readRemote(req *FetchRequest, res FetchResult, maxBytes int, bound int64, atLeastOne bool, here engine.Place) (
	FetchResult, bool,
) {
	if req.Isolation == ReadLogEnd {
		res.Err = errOffsetMoved
		return res, true
	}
	// A rehearsal cannot note in the manifest which transactions it has aborted. Its markers begin the local log.
	var rehearsed []index.AbortedTxn
	if req.Isolation == ReadCommitted && p.leadership.Load().Rehearsal {
		if !here.MayWait() {
			return res, false
		}
		start := p.log.LocalLogStartOffset()
		aborted, err := p.log.AbortedTxns(start, start+1)
		if err != nil {
			return FailedFetch(KafkaError(err)), true
		}
		rehearsed = aborted
	}
	records, err, q := RemoteRecords{}, error(errNoStore), p.remoteRead(req, bound)
	if remote := p.m.cfg.Remote; remote != nil {
		q.MaxBytes, q.AtLeastOne, q.Place = maxBytes, atLeastOne, here
		records, err = remote.Read(p.remoteID(), q, (*consumersOf)(p))
	}
	switch {
	case err == nil && records.Hole && q.UpTo > req.Offset: // the next batch is local
		after := *req
		after.Offset, after.LastFetchedEpoch = q.UpTo, -1
		return p.Read(&after, maxBytes, atLeastOne, here)
	case err == nil:
		res.Range, res.Aborted = records.Range, append(records.Aborted, rehearsed...)
		if res.Range != nil {
			res.Range.SetForConsumer()
		}
		return res, true
	case errors.Is(err, engine.ErrWouldBlock):
		return res, false
	case req.Offset < p.log.LogStartOffset(): // deleted meanwhile
		return FailedFetch(errOffsetOutOfRange), true
	case err != error(ErrRemotePending):
		res = FailedFetch(remoteError(err))
	}
	res.AwaitsRemote = true
	return res, true
}

// remoteReady reports whether a read below the local log start offset has an answer now.
func (p *Partition) remoteReady(req *FetchRequest, bound int64) bool {
	remote := p.m.cfg.Remote
	return req.Isolation == ReadLogEnd || remote != nil && remote.Prepare(p.remoteID(), p.remoteRead(req, bound), (*consumersOf)(p)) == nil
}
