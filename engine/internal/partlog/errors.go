package partlog

import (
	"errors"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/producer"
)

// Errors of this package. Test for them with errors.Is: they are usually wrapped with the partition,
// offset or path.
var (
	// ErrOffsetOutOfRange: the offset is below the log start or above the log end. Kafka code 1.
	ErrOffsetOutOfRange = errors.New("offset out of range")

	// ErrOffsetMoved: the offset is at or above the log start but below the local log start, so only
	// tiered storage has it. Kafka code 109, for followers.
	ErrOffsetMoved = errors.New("offset has moved to tiered storage")

	// ErrOutOfOrderSequence: the batch does not continue its producer's sequence. Kafka code 45.
	ErrOutOfOrderSequence = producer.ErrOutOfOrderSequence

	// ErrNotFirstBatch: see AppendOptions.CheckFirstBatch. Kafka code 19, which every producer retries.
	ErrNotFirstBatch = producer.ErrNotFirstBatch

	// ErrInvalidProducerEpoch: the producer's epoch is older than its latest epoch in this log. Kafka code 47.
	ErrInvalidProducerEpoch = producer.ErrInvalidProducerEpoch

	// ErrInvalidTxnState: a producer with an open transaction sent a non-transactional batch. Kafka
	// code 48.
	ErrInvalidTxnState = producer.ErrInvalidTxnState

	// ErrTxnNotVerified: the batch would begin a transaction, but the partition was not verified with
	// the transaction coordinator, or a marker was written after the verification (see producer.TxnGuard).
	ErrTxnNotVerified = producer.ErrTxnNotVerified

	// ErrTransactionCoordinatorFenced: the marker has an outdated coordinator epoch. Kafka code 52.
	ErrTransactionCoordinatorFenced = producer.ErrTransactionCoordinatorFenced

	// ErrStorage: the log directory is offline or the disk is full. Kafka code 56, which clients
	// retry. If the disk was full (errors.Is(err, ErrDiskFull)), the failed append is not in the log;
	// otherwise its outcome is unknown.
	ErrStorage = ondisk.ErrStorage

	// ErrDiskFull: no space was left for an append; always together with ErrStorage. The directory stays
	// online and appends work again as soon as there is space.
	ErrDiskFull = ondisk.ErrDiskFull

	// ErrLogClosed: the log was deleted or the manager was closed. The caller maps it to Kafka code 3
	// or 6.
	ErrLogClosed = ondisk.ErrLogClosed

	// ErrTopicIDMismatch: Create found the partition's directory owned by another topic id.
	ErrTopicIDMismatch = errors.New("partition directory belongs to another topic id")

	// ErrCorrupt: data below the durable end offset is invalid; the message gives the location. Kafka
	// code 2.
	ErrCorrupt = ondisk.ErrCorrupt

	// ErrFencedEpoch: the append is not for the current leader epoch, or it is a leader append while
	// this broker is a follower. Nothing was appended. Kafka code 6.
	ErrFencedEpoch = errors.New("leader epoch is fenced")

	// ErrUnexpectedOffset: AppendAsFollower got batches that do not continue the log, an append has more
	// offsets than a segment, or the log does not end at AppendOptions.AtOffset.
	ErrUnexpectedOffset = errors.New("batch does not continue the log")

	// ErrWouldBlock: the call needs more than its caller's place allows. It has changed nothing, and a worker can repeat it.
	ErrWouldBlock = place.ErrWouldBlock
	// ErrCostly is the ErrWouldBlock of a batch whose validation exceeds AppendOptions.MaxDecompressed.
	ErrCostly error = blockedByCost
	// ErrMayHang is the ErrWouldBlock of an append to an isolated directory. It may succeed in place.InAttempt.
	ErrMayHang error = blockedByIsolation
)
