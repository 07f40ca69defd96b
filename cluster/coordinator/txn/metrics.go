package txn

import "sync/atomic"

// Metrics counts what the coordinator did. The fields may be read at any time.
type Metrics struct {
	IDs           atomic.Int64 // transactional ids known here
	Committed     atomic.Int64 // transactions whose commit is complete
	Aborted       atomic.Int64 // transactions whose abort is complete
	TimedOut      atomic.Int64 // transactions aborted because they timed out
	Hanging       atomic.Int64 // hanging transactions aborted on this broker's partitions
	MarkerRetries atomic.Int64 // partitions whose marker had to be sent again
	Expired       atomic.Int64 // idle transactional ids removed
}
