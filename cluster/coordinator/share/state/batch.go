package state

import (
	"cmp"
	"math"
)

// Delivery is the delivery state of a record in a share group. The numbers are Kafka's.
type Delivery int8

// The states of a record.
const (
	Available    Delivery = 0 // to be delivered, again or for the first time
	Acquired     Delivery = 1 // locked by a member; never stored
	Acknowledged Delivery = 2
	Archiving    Delivery = 3 // rejected or at the delivery limit, and not in the dead-letter topic yet (KIP-1191)
	Archived     Delivery = 4 // rejected, at the delivery limit, or not in the log
)

// Final reports whether the group has finished with the record, so that the start offset may pass it.
func (d Delivery) Final() bool { return d == Acknowledged || d == Archived }

// Batch is a run of records in one state. Both offsets are inclusive.
type Batch struct {
	First, Last int64
	State       Delivery
	Deliveries  int16 // delivery count of each record
}

// valid reports whether the batch's offsets form a valid range.
func (b Batch) valid() bool { return b.First >= 0 && b.First <= b.Last && b.Last < math.MaxInt64 }

// Append appends b to batches, which must all end before b. It merges b into the last batch if they
// are adjacent and have the same state and delivery count.
func Append(batches []Batch, b Batch) []Batch {
	if n := len(batches); n > 0 {
		if last := &batches[n-1]; last.Last+1 == b.First && last.State == b.State && last.Deliveries == b.Deliveries {
			last.Last = b.Last
			return batches
		}
	}
	return append(batches, b)
}

// Merge applies updates to a partition's batches and drops the offsets before start. batches and the
// result are sorted and do not overlap. Where a record has two states, the more advanced state wins,
// regardless of the write order.
func Merge(batches, updates []Batch, start int64) []Batch {
	if inOrder(updates) {
		return overlay(batches, updates, start)
	}
	for i := range updates {
		batches = overlay(batches, updates[i:i+1], start)
	}
	return batches
}

// inOrder reports whether the batches are sorted and do not overlap.
func inOrder(batches []Batch) bool {
	for i := 1; i < len(batches); i++ {
		if batches[i].First <= batches[i-1].Last {
			return false
		}
	}
	return true
}

// overlay is Merge for updates that are sorted and do not overlap.
func overlay(batches, updates []Batch, start int64) []Batch {
	out := make([]Batch, 0, len(batches)+len(updates))
	for at := start; ; {
		a, b := rest(&batches, at), rest(&updates, at)
		next := b
		switch {
		case a.First < b.First:
			next = a
			next.Last = min(a.Last, b.First-1)
		case b.First < a.First:
			next.Last = min(b.Last, a.First-1)
		case a == beyond:
			return out
		default:
			if a.laterThan(b) {
				next = a
			}
			next.Last = min(a.Last, b.Last)
		}
		out = Append(out, next)
		at = next.Last + 1
	}
}

// beyond is the sentinel that follows the last batch.
var beyond = Batch{First: math.MaxInt64, Last: math.MaxInt64}

// rest drops the batches that end before the offset at, and returns the first remaining batch, trimmed
// to begin no earlier than at.
func rest(batches *[]Batch, at int64) Batch {
	for len(*batches) > 0 && (*batches)[0].Last < at {
		*batches = (*batches)[1:]
	}
	if len(*batches) == 0 {
		return beyond
	}
	b := (*batches)[0]
	b.First = max(b.First, at)
	return b
}

// laterThan reports whether the state of b is more advanced than that of other. Each delivery
// increments the count, and at the same count every other state has a higher number than Available.
func (b Batch) laterThan(other Batch) bool {
	return cmp.Or(cmp.Compare(b.Deliveries, other.Deliveries), cmp.Compare(b.State, other.State)) > 0
}
