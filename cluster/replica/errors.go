package replica

import (
	"errors"

	"kserver/engine"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// Data plane errors with a fixed message.
var (
	errUnknownTopic     = protocol.Errorf(protocol.UnknownTopicOrPartition, "This server does not host this topic-partition.")
	errUnknownPartition = errUnknownTopic
	errUnknownTopicID   = protocol.Errorf(protocol.UnknownTopicID, "This server does not host this topic ID.")
	errNotLeader        = protocol.Errorf(protocol.NotLeaderOrFollower,
		"For requests intended only for the leader, this error indicates that the broker is not the current leader.")
	errFencedEpoch = protocol.Errorf(protocol.FencedLeaderEpoch,
		"The leader epoch in the request is older than the epoch on the broker.")
	errUnknownEpoch = protocol.Errorf(protocol.UnknownLeaderEpoch,
		"The leader epoch in the request is newer than the epoch on the broker.")
	errNotEnoughAfterAppend = protocol.Errorf(protocol.NotEnoughReplicasAfterAppend,
		"The records are in the leader's log, but fewer replicas than min.insync.replicas are in sync.")
	errSuccessorDown = protocol.Errorf(protocol.NotEnoughReplicas,
		"The leader cannot acknowledge records: it reaches no controller, and a follower is down.")
	errOffsetNotAvailable = protocol.Errorf(protocol.OffsetNotAvailable,
		"The leader high watermark has not caught up from a recent leader election so the offsets cannot be guaranteed to be monotonically increasing.")
	errOffsetOutOfRange = protocol.Errorf(protocol.OffsetOutOfRange,
		"The requested offset is not within the range of offsets maintained by the server.")
)

// ErrMayBeReplaced sends a client away from a broker whose metadata may be out of date. It cannot name the leader.
var ErrMayBeReplaced = protocol.Errorf(protocol.NotLeaderOrFollower, "This broker cannot confirm that it is still the leader.")

// ErrUnsupportedTimestamp is returned when ListOffsets names a special timestamp that is unknown, or
// not valid in the request's version.
var ErrUnsupportedTimestamp = protocol.Errorf(protocol.UnsupportedVersion,
	"This version of the request does not support the special timestamp value.")

// KafkaError maps an engine error, or an error that already has a code, to the code and message for
// the client. It is the only place where data plane errors become Kafka errors.
func KafkaError(err error) *protocol.Error {
	var coded *protocol.Error
	if errors.As(err, &coded) {
		return coded
	}
	var invalid *recordbatch.InvalidError
	if errors.As(err, &invalid) {
		return protocol.Errorf(protocol.ErrorCode(invalid.Kind), "%s", invalid.Message)
	}
	for _, m := range engineCodes {
		if errors.Is(err, m.err) {
			return protocol.Errorf(m.code, "%s", err.Error())
		}
	}
	return protocol.Errorf(protocol.KafkaStorageError, "%s", err.Error())
}

// engineCodes maps the engine's sentinel errors to Kafka codes. Any other error is a storage error,
// which is retriable and leaves open whether the record was written. Produce never returns
// UNKNOWN_SERVER_ERROR, because some clients treat it as success (KAFKA-14034).
var engineCodes = []struct {
	err  error
	code protocol.ErrorCode
}{
	{engine.ErrOffsetOutOfRange, protocol.OffsetOutOfRange},
	{engine.ErrOutOfOrderSequence, protocol.OutOfOrderSequenceNumber},
	{engine.ErrNotFirstBatch, protocol.NotEnoughReplicas},
	{engine.ErrInvalidProducerEpoch, protocol.InvalidProducerEpoch},
	{engine.ErrInvalidTxnState, protocol.InvalidTxnState},
	{engine.ErrTxnNotVerified, protocol.InvalidTxnState},
	{engine.ErrTransactionCoordinatorFenced, protocol.TransactionCoordinatorFenced},
	{engine.ErrLogClosed, protocol.NotLeaderOrFollower},
	{engine.ErrFencedEpoch, protocol.NotLeaderOrFollower},
	{engine.ErrStorage, protocol.KafkaStorageError}, // also when a whole log is damaged
	{engine.ErrCorrupt, protocol.CorruptMessage},    // damage at one offset
}
