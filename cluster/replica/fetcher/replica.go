package fetcher

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/replica/purgatory"
	"kserver/engine"
	"kserver/internal/throttle"
)

// Replica is a replica that follows. epoch is always the leader epoch in which a fetcher has asked. The methods are called on
// the fetchers' executors, and Admit, Appended and WaitSynced may block on the disk unless the replica is CaughtUp.
type Replica interface {
	Log() *engine.Log
	// Role returns what the newest applied metadata says, which may be ahead of the fetcher.
	Role() Role
	// MoveThrottle returns the throttle that applies while the replica is arriving.
	MoveThrottle() *throttle.Throttle

	// CaughtUp reports whether the log is loaded and complete, and has reached a leader's high watermark. Admit would then say Append, and
	// neither it nor Appended has anything to do.
	CaughtUp(highWatermark int64) bool
	// Admit decides what becomes of a response without an error.
	Admit(epoch int32, data *kmsg.FetchResponseTopicPartition) (Verdict, error)
	// Appended is called after the records of a response with the given high watermark were appended.
	Appended(epoch int32, highWatermark int64) error
	// Truncated is called after the log was truncated.
	Truncated()
	// LeaderResponded takes the leader's high watermark from a response.
	LeaderResponded(epoch int32, data *kmsg.FetchResponseTopicPartition)
	// LeaderIsDamaged records that the leader cannot supply the records that the replica needs next.
	LeaderIsDamaged(epoch int32)
	// WaitSynced registers w to be called when all records before offset are synced. If they already are, it returns true and
	// does not call w.
	WaitSynced(offset int64, w purgatory.Reached) (already bool, _ error)
}

// Role is what a fetcher needs of a replica's leadership.
type Role struct {
	LeaderEpoch int32
	// Throttled says that follower.replication.throttled.rate applies, and Arriving that a move is creating the replica.
	Throttled, Arriving bool
	Removed             bool
}

// Verdict is the result of Replica.Admit.
type Verdict int8

const (
	// Append continues the log.
	Append Verdict = iota
	// StartAgain discards the log, which is then copied again from the start.
	StartAgain
	// SaveAndStartAgain first saves its committed records in a file.
	SaveAndStartAgain
)

func idOf(r Replica) metadata.PartitionID {
	topic, _ := r.Log().TopicID() // a log that was created has one
	return metadata.PartitionID{TopicID: topic, Index: r.Log().TopicPartition().Partition}
}
