package records

import "time"

// Query selects the records to find.
type Query struct {
	Topic string
	// Partitions lists the partitions to search. Empty means all.
	Partitions []int32
	// From is the start position, as for kserver consume --from, but a time may omit the @ and is in
	// UTC. "" means the end for a backward search, and the start for a forward search.
	From string
	// At is the Begin or Next value of an earlier Result. It overrides From.
	At string
	// Back finds the newest records first.
	Back bool
	// Key and Text filter the records; a record must match both if both are set. See matcher.
	Key, Text string
	// Committed leaves out records of transactions that are open or were aborted.
	Committed bool
	// Limit is how many records to find, at most maxLimit.
	Limit int
	// Most limits the records examined. 0 means the maximum, searchRecords.
	Most int64
}

const (
	maxLimit = 1000
	// The limits of one search. The search stops after the step that exceeds a limit, and can be
	// continued.
	searchRecords = 2_000_000
	searchBytes   = 256 << 20
	searchTime    = 4 * time.Second
	// searchesAtOnce limits the concurrent searches in this process. Further searches wait.
	searchesAtOnce = 4
	// heldBytes limits the records buffered for merging, over all partitions of a search. Each
	// partition buffers at least one.
	heldBytes = 32 << 20
)

// QueryError reports an invalid query.
type QueryError struct{ Reason string }

func (e *QueryError) Error() string { return e.Reason }

// Result is what a search has found.
type Result struct {
	Records []Record
	// Searched is the number of records examined, and Until the timestamp of the last one.
	Searched int64
	Until    time.Time
	// Bytes is the number of bytes fetched.
	Bytes int64
	// Skipped counts unreadable batches: corrupt ones, and those that decompress to more than
	// batchBytes.
	Skipped int
	// Whole reports that the search reached the current end in its direction.
	Whole bool
	// Begin and Next are the places where the search began and ended. Pass Next as Query.At to
	// continue.
	Begin, Next string
	// Leaderless lists the partitions that have no leader.
	Leaderless []int32
}
