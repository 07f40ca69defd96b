package group

import (
	"sync/atomic"

	"kserver/internal/loglimit"
)

// Metrics holds the group coordinator's counters and gauges. The fields may be read at any time.
type Metrics struct {
	Offsets             atomic.Int64 // committed offsets held now
	OffsetCommits       atomic.Int64 // partitions committed
	OffsetsExpired      atomic.Int64
	RebalancesStarted   atomic.Int64
	RebalancesCompleted atomic.Int64
	SessionsExpired     atomic.Int64 // members removed after a timeout
	GroupsDeleted       atomic.Int64
	SkippedRecords      atomic.Int64 // replayed records of unknown types, or that do not decode
	Bytes               atomic.Int64 // estimated memory of the groups and offsets
	Refused             atomic.Int64 // requests, for lack of that memory

	refusals loglimit.Limiter[string]
}
