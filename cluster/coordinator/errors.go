package coordinator

import (
	"errors"

	"kserver/protocol"
)

// ErrUnloaded aborts a replay whose shard was unloaded while it was loading.
var ErrUnloaded = errors.New("coordinator: shard was unloaded")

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
