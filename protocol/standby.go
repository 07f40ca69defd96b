package protocol

import "math"

// StandbyIDBase is added to the node id of a standby, a kserver node on the directory of a Kafka voter, when it
// fetches the metadata log. Kafka then lists it as an observer, and does not count its fetches as the voter's.
const StandbyIDBase = 1_000_000_000

// StandbyID returns the replica id with which a standby fetches, or -1, which Kafka does not list, if the sum is too large.
func StandbyID(node int32) int32 {
	if node > math.MaxInt32-StandbyIDBase {
		return -1
	}
	return StandbyIDBase + node
}
