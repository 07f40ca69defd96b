package protocol

// Special timestamps that a ListOffsets request may use instead of a time.
const (
	LatestTimestamp                = -1
	EarliestTimestamp              = -2
	MaxTimestamp                   = -3 // KIP-734
	EarliestLocalTimestamp         = -4 // KIP-405
	LatestTieredTimestamp          = -5 // KIP-1005
	EarliestPendingUploadTimestamp = -6 // KIP-1023
)
