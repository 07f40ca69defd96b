package lag

import (
	"context"
	"strings"
	"time"
)

// Unknown marks a number or duration that could not be determined.
const Unknown = -1

// Group names a group.
type Group struct {
	Name string
	// Type and State are as in ListGroups, in any case. They decide which requests are needed. An unknown
	// type counts as classic.
	Type, State string
}

// Share reports whether g is a share group.
func (g Group) Share() bool { return strings.EqualFold(g.Type, "share") }

// empty reports whether g is known to have no members.
func (g Group) empty() bool { return strings.EqualFold(g.State, "empty") }

// TopicPartition names a partition.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// Extent is a partition's offset range: Start is inclusive, End exclusive.
type Extent struct{ Start, End int64 }

// Position is an offset in a partition.
type Position struct {
	TopicPartition
	Offset int64
}

// Stamp is the result of the search for a record.
type Stamp struct {
	// Time is the record's timestamp, or zero if only transaction markers and aborted records precede Next.
	Time time.Time
	Next int64
	// Partial is set if the search has used up MaxSkippedBytes, and should continue at Next.
	Partial bool
	// Unstable is set if the record is not below the last stable offset, so it may still be aborted.
	Unstable bool
}

// MaxSkippedBytes is about how much one search reads of aborted records.
const MaxSkippedBytes = 8 << 20

// Source provides the inputs of a [Tracker]. Each method returns what it could get, and an error if
// the result is incomplete. The methods run on the goroutine that calls [Tracker.Each].
type Source interface {
	// Commits sets Found in the groups whose offsets it can read, and adds those with [GroupLag.Add]. See also [AddAssigned].
	Commits(ctx context.Context, groups []GroupLag) error
	// Extents returns where partitions begin and end.
	Extents(ctx context.Context, partitions []TopicPartition) (map[TopicPartition]Extent, error)
	// Times returns the timestamp of the first record at or after each position.
	Times(ctx context.Context, positions []Position) (map[Position]Stamp, error)
}
