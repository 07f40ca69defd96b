package records

import "time"

// Query says which records to find.
type Query struct {
	Topic string
	// Partitions are searched, all if there are none.
	Partitions []int32
	// From is the position to begin at, as kserver consume --from takes it, but times may lack their @ and are UTC. "" is the end of a search back in time, and the
	// start of one that goes on.
	From string
	// At is a place from an earlier result. It goes before From.
	At string
	// Back finds the newest records first.
	Back bool
	// Key and Text are what a record must have, both if both are given. matcher says how they are compared.
	Key, Text string
	// Committed leaves out records of transactions that are open or were aborted.
	Committed bool
	// Limit is how many records to find, at most maxLimit.
	Limit int
	// Most is how many records to look at, at most searchRecords, which is also what 0 stands for.
	Most int64
}

const (
	maxLimit = 1000
	// What one search may cost. It stops after the step that exceeds one of them, and can go on with the next.
	searchRecords = 2_000_000
	searchBytes   = 256 << 20
	searchTime    = 4 * time.Second
	// searchesAtOnce bounds the searches of this process. Others wait.
	searchesAtOnce = 4
	// heldBytes bounds the records that are held for merging, over all partitions of a search. Each partition holds one at least.
	heldBytes = 32 << 20
)

// QueryError says what is wrong with a query.
type QueryError struct{ Reason string }

func (e *QueryError) Error() string { return e.Reason }

// Result is what a search has found.
type Result struct {
	Records []Record
	// Searched is how many records were looked at, and Until the time of the last one.
	Searched int64
	Until    time.Time
	// Bytes were read for it.
	Bytes int64
	// Skipped are batches that nobody can read: they are damaged, or decompress to more than batchBytes.
	Skipped int
	// Whole says that there is nothing left to search in this direction, for now.
	Whole bool
	// Begin is the place where the search began, Next the one where it ended: the next search may go on there.
	Begin, Next string
	// Leaderless are partitions that nobody can read now.
	Leaderless []int32
}
