package store

import (
	"context"
	"errors"
	"iter"
	"time"

	"kserver/schema/catalog"
)

// Position is the place after the last record that was read. The zero value is the start of any log.
type Position struct {
	Topic  [16]byte
	Offset int64
	Epoch  int32
}

// The errors of a Log. After each of them, Append has written nothing.
var (
	// ErrConflict means that the log does not end at the position of an Append.
	ErrConflict = errors.New("another change was written first")
	// ErrDiverged means that a position is not in the log: the log has lost records, or the topic is a new one.
	ErrDiverged = errors.New("the log of schemas has lost records that were read from it")
	// ErrNoLeader means that the log cannot be reached now.
	ErrNoLeader = errors.New("the log of schemas has no leader")
	// ErrTooLarge means that the records exceed the topic's limit for a batch.
	ErrTooLarge = errors.New("the change is larger than max.message.bytes of the topic of schemas")
)

// NewLeaderError means that Append has written nothing, because it would be the first write under a new leader, which
// may have lost records. The caller must not give the ids that the nodes know of, and can then append again.
type NewLeaderError struct {
	// MaxIDs holds the highest result of Store.MaxIDs for each context, over all nodes that have answered.
	MaxIDs map[string]int32
}

func (*NewLeaderError) Error() string { return "the log of schemas has a new leader" }

// Records yields records, each valid only until the next. ErrSkipped takes the place of one; any other error is the last.
type Records = iter.Seq2[catalog.Record, error]

// ErrSkipped stands for a record that is too large to be read.
var ErrSkipped = errors.New("the record is too large")

// Log is the one partition of _schemas. Its methods block, and may be called concurrently.
type Log interface {
	// Read returns committed records, which take about 1 MiB before they are decompressed. If there are none, it waits
	// for some for up to wait. end is the high watermark, and never a stale one of a new leader.
	Read(ctx context.Context, from Position, wait time.Duration) (records Records, next Position, end int64, err error)
	// Append writes the records as one batch if the log ends at the position, and returns when they are
	// committed. After an error other than those above, the records may or may not be committed later.
	Append(ctx context.Context, at Position, records []catalog.Record) error
}
