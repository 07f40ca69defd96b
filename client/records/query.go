package records

import (
	"time"

	"kserver/client/records/payload"
)

// Query selects the records to find.
type Query struct {
	Topic string
	// Partitions lists the partitions to search. Empty means all.
	Partitions []int32
	// From is the start position, as for kserver consume --from, but a time may omit the @ and is in
	// UTC. "" means the end for a backward search, and the start for a forward search. In both directions, the
	// search includes a record at that offset or time.
	From string
	// At is the Begin or Next value of an earlier Result. It overrides From.
	At string
	// Back finds the newest records first.
	Back bool
	// Key, Text and Filter select records by what package payload shows of them. A record must match
	// all that are set. Key is the whole key, or the start of a long one and "…". Text is a part of the
	// key, the value or a header; it is case-sensitive, but ignores how JSON is indented and escaped.
	Key, Text string
	// Filter is a list of conditions, such as: status=FAILED items.price>=10 header.source~shop. A
	// field is a path in the value, or starts with "key", "value" or "header".
	Filter string
	// Schemas decodes records for Key, Text and Filter. It may be nil.
	Schemas payload.Schemas
	// Committed leaves out records of transactions that are open or were aborted.
	Committed bool
	// Limit is how many records to find, at most maxLimit.
	Limit int
	// Most limits the records examined. 0 means the maximum, searchRecords.
	Most int64
	// Time limits the duration. 0 means the maximum, searchTime.
	Time time.Duration
}

const (
	maxLimit = 1000
	// The limits of one search. The search stops after the step that exceeds a limit, and can be
	// continued.
	searchRecords = 2_000_000
	searchBytes   = 256 << 20
	searchTime    = 4 * time.Second
	// detailTime limits the time to read the found records again, for their outcome or to decode them.
	detailTime = 4 * time.Second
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
	// UsualUntil is the timestamp up to which the usual partitions of the key were searched, if that is beyond Until. All
	// Records are then from those.
	UsualUntil time.Time
	// Bytes is the number of bytes fetched.
	Bytes int64
	// Skipped counts unreadable batches: corrupt ones, and those that decompress to more than
	// batchBytes.
	Skipped int
	// Undecoded says why a key or value could not be decoded, and was searched as bytes. It is the
	// first such reason, or "".
	Undecoded string
	// Whole reports that the search reached the current end in its direction.
	Whole bool
	// Begin and Next are the places where the search began and ended. Pass Next as Query.At to
	// continue.
	Begin, Next string
	// Recreated reports that Query.At was a place in a topic that has since been deleted and created again. The search has
	// then begun at the new topic's start, or at its end for a backward search.
	Recreated bool
	// Leaderless lists the partitions that have no leader.
	Leaderless []int32
}
