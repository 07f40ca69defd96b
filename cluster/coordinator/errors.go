package coordinator

import (
	"errors"

	"kserver/protocol"
)

// ErrUnloaded aborts a replay whose shard was unloaded while it was loading.
var ErrUnloaded = errors.New("coordinator: shard was unloaded")

// ErrFencedLate is part of the error of a batch that Storage accepted while its log was busy, and that turned out to come from a
// fenced producer or transaction coordinator. The shard must load its state again, but nothing is wrong with this broker.
var ErrFencedLate = errors.New("a batch of a fenced writer was accepted while the log was busy")

// AppendError maps a write error to a code that makes clients retry or find the coordinator again,
// where that can help (Kafka's CoordinatorOperationExceptionHelper). A nil error maps to NONE.
func AppendError(err error) protocol.ErrorCode {
	switch code := protocol.CodeOf(err); code {
	case protocol.NetworkException:
		return protocol.CoordinatorLoadInProgress
	case protocol.UnknownTopicOrPartition, protocol.NotEnoughReplicas,
		protocol.NotEnoughReplicasAfterAppend, protocol.RequestTimedOut:
		return protocol.CoordinatorNotAvailable
	case protocol.NotLeaderOrFollower, protocol.KafkaStorageError:
		return protocol.NotCoordinator
	case protocol.MessageTooLarge, protocol.RecordListTooLarge, protocol.InvalidFetchSize:
		return protocol.UnknownServerError
	default:
		return code
	}
}
