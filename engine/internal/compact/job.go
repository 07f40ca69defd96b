package compact

import (
	"errors"
	"fmt"
	"log/slog"
	"math"

	"kserver/engine/index"
	"kserver/engine/internal/segment"
	"kserver/engine/producer"
	"kserver/protocol/recordbatch"
)

// Job describes one compaction of a log.
type Job struct {
	// Segments are the sealed segments from the start of the log up to UpTo.
	Segments []*segment.Segment
	// FirstDirty is the first offset that is not compacted yet. UpTo is the first that must not be compacted.
	FirstDirty, UpTo int64
	// EndsLog means that consumers see no record from UpTo on. The last record then stays, even if it is an expired tombstone or marker.
	// Kafka has it in its active segment, and some clients fail on a log that ends in an empty batch.
	EndsLog bool
	// NowMs is the time from which new delete horizons count. The true time may be up to SkewMs earlier.
	NowMs, SkewMs int64

	// The topic's settings of these names.
	SegmentBytes, SegmentIndexBytes, IndexIntervalBytes int
	DeleteRetentionMs                                   int64

	MapBytes    int64 // the most memory for keys
	LoadFactor  float64
	BufferBytes int // for reading, and again for writing

	Pool   *segment.Pool
	Logger *slog.Logger
	Owner  Owner
}

// Owner is what a Job needs from the owner of its segments. An error ends the job.
type Owner interface {
	// AbortedTxns lists the aborted transactions that overlap the offsets [from, upTo).
	AbortedTxns(from, upTo int64) ([]index.AbortedTxn, error)
	// LastBatches returns the last batch of each producer.
	LastBatches() map[int64]producer.LastBatch
	// EpochForOffset returns the leader epoch of an offset.
	EpochForOffset(offset int64) int32
	// FullyReplicated reports whether every replica has the tombstones and markers.
	FullyReplicated() bool
	// Step is called before n bytes are read or written, and with 0 for each batch. It may wait.
	Step(n int) error
	// CheckRoom is called before n bytes are written.
	CheckRoom(n int) error
	// Swap replaces consecutive segments with one that is durable under its temporary names, or else discards it.
	Swap(cleaned *segment.Segment, old []*segment.Segment) error
}

// Result describes what a Job has done, also if it has failed.
type Result struct {
	// End is the offset up to which the keys fitted in memory, and so up to which the log is compacted.
	End int64
	// Held counts the expired tombstones and markers that stay because a replica may not have them.
	Held int
	// NextExpiryMs is when the first of the remaining tombstones and markers may be removed, or math.MaxInt64.
	NextExpiryMs int64

	BytesRead, BytesWritten, RecordsRead, RecordsKept, RecordsWithoutKey uint64
	DecodedBatches, HashedKeys                                           uint64 // the costly steps, which tests count
	MapUtilization                                                       float64
}

// ErrWrite marks the errors of writing a new segment, which say nothing about the old ones.
var ErrWrite = errors.New("write of a compacted segment")

func writeError(err error) error { return fmt.Errorf("%w: %w", ErrWrite, err) }

// Compactor runs one Job at a time, and keeps its buffers for the next. The zero value is ready to use.
type Compactor struct {
	offsets  offsetMap
	pending  []pendingKey // keys of the current batch that are not in offsets yet
	reader   batchReader
	retainer recordbatch.Retainer
	out      []byte // batches not written yet
}

// Run compacts the job's segments.
//
// Errors: ondisk.ErrCorrupt, segment.ErrGone, ErrWrite, those of the Owner, and those of reading a file.
func (w *Compactor) Run(job Job) (Result, error) {
	g := &cleaning{Compactor: w, Job: job, Result: Result{NextExpiryMs: math.MaxInt64}}
	g.reader.begin(job.BufferBytes, job.Owner.Step)
	err := g.mapKeys()
	if err == nil {
		err = g.rewrite()
	}
	g.retainer.Shrink(4 * job.BufferBytes)
	g.BytesRead, g.HashedKeys, g.MapUtilization = uint64(g.reader.allBytes), g.offsets.hashed, g.offsets.utilization()
	return g.Result, err
}
