package coordinator

import (
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// Record is one key and value to write. A nil Value deletes the key when the
// log is compacted. The runtime keeps neither slice.
type Record struct {
	Key   []byte
	Value []byte
	// Err is set if the record could not be encoded. A write that includes the record fails with Err.
	Err error
}

// CheckStrings returns INVALID_REQUEST if a string is too long for a field with a 16-bit length. An
// encoder calls it for all such fields, and returns the error in Record.Err.
func CheckStrings(fields ...string) error {
	for _, s := range fields {
		if len(s) > protocol.MaxStringBytes {
			return protocol.Errorf(protocol.InvalidRequest,
				"A string of %d bytes cannot be stored: the limit is %d.", len(s), protocol.MaxStringBytes)
		}
	}
	return nil
}

// ReplayedRecord is one data record read back from the log. Key and Value are
// valid during the call only.
type ReplayedRecord struct {
	Offset        int64
	TimestampMs   int64
	ProducerID    int64 // -1: not written by a producer
	ProducerEpoch int16
	Transactional bool
	Key           []byte
	Value         []byte // nil: tombstone
}

// Storage is the log of the shards: the partitions of one internal topic that this broker leads. It
// may be called concurrently for different partitions, but by one goroutine at a time for each
// partition.
//
// Errors carry a Kafka code (protocol.CodeOf): NOT_LEADER_OR_FOLLOWER if this broker does not lead
// the partition in leaderEpoch, KAFKA_STORAGE_ERROR if its log directory failed,
// NOT_ENOUGH_REPLICAS if the ISR is smaller than min.insync.replicas.
type Storage interface {
	// Append appends one batch to the partition's log, as its leader in leaderEpoch, and returns the
	// offset of the first record without waiting for the disk. It sets the batch's header fields in
	// place and keeps no reference to the batch. An error means that nothing was appended. Otherwise
	// done is called exactly once, from any goroutine and possibly before Append returns: with nil
	// when the batch is durable (below the high watermark), or with an error if the batch is lost or
	// its outcome is unknown.
	Append(partition, leaderEpoch int32, batch recordbatch.Batch, done func(error)) (firstOffset int64, err error)

	// Replay calls fn for every batch of the partition's log up to its end, control
	// batches included, in offset order. The batch is valid during the call only. It
	// stops at fn's first error and returns it. It may block on the disk, but not on
	// other brokers. COORDINATOR_LOAD_IN_PROGRESS means that the log is not complete yet. Batches
	// that Append has accepted and that have not reached the log yet fail.
	//
	// A new leader may hold uncommitted records. If Replay returns nil, committed is called exactly
	// once, from any goroutine and possibly before Replay returns: with nil when all replayed
	// batches are committed, or with an error if they may never be.
	Replay(partition int32, fn func(b recordbatch.Batch) error, committed func(error)) error

	// MaxBatchBytes is the largest batch, in bytes, that Append accepts for
	// the partition (the topic's max.message.bytes).
	MaxBatchBytes(partition int32) int
}
