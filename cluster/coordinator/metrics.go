package coordinator

import "sync/atomic"

// Metrics holds the counters of a Runtime. The fields may be read at any time.
type Metrics struct {
	Events       atomic.Int64 // events run
	Refused      atomic.Int64 // events rejected: loading, not the coordinator, closed, or queue full
	Loads        atomic.Int64 // shards replayed
	LoadFailures atomic.Int64 // replays that failed
	Failures     atomic.Int64 // shards rebuilt because a write was lost
}
