package client

import (
	"fmt"

	"kserver/protocol"
)

// TransactionStateTopic holds the state of the transaction coordinators.
const TransactionStateTopic = protocol.TransactionStateTopic

// CoordinatorKeys returns an id with the given prefix for each partition of a coordinator's topic.
func CoordinatorKeys(prefix string, partitions int32) []string {
	keys := make([]string, partitions)
	for i, missing := 0, partitions; missing > 0; i++ {
		key := fmt.Sprint(prefix, i)
		if p := protocol.CoordinatorPartition(key, partitions); keys[p] == "" {
			keys[p] = key
			missing--
		}
	}
	return keys
}
