package metrics

import (
	"cmp"
	"slices"
	"time"

	"kserver/protocol/operations"
)

// Each interval names the pastBusiest users with most bytes, and the pastThrottled that waited longest among the rest.
const pastBusiest, pastThrottled = 10, 5

// pastLoad keeps the load of the users for operations.PastLength. Its intervals follow the wall clock, so that those of
// different brokers can be added.
type pastLoad struct {
	since    time.Time             // nothing is known of the time before
	complete []operations.PastLoad // the oldest first
	// start is the beginning of the current interval, and base holds the totals at that time.
	start time.Time
	base  map[string]operations.UserTotals
}

// add records what happened between two readings, and returns all intervals, including the current one.
func (p *pastLoad) add(last, next map[string]operations.UserTotals, now time.Time) []operations.PastLoad {
	if start := now.Truncate(operations.PastInterval).UTC(); !start.Equal(p.start) {
		oldest := start.Add(-operations.PastLength)
		p.complete = slices.DeleteFunc(append(p.complete, p.current(last)...), func(l operations.PastLoad) bool {
			return l.Start.Before(oldest) || !l.Start.Before(start) // the clock may have been set back
		})
		if p.start, p.base = start, last; p.since.Before(oldest) {
			p.since = oldest
		}
	}
	return slices.Concat(p.complete, p.current(next))
}

// current returns the load of the current interval up to a reading.
func (p *pastLoad) current(totals map[string]operations.UserTotals) (rows []operations.PastLoad) {
	for user, total := range totals {
		if total != p.base[user] {
			rows = append(rows, operations.PastLoad{Start: p.start, User: user, UserTotals: total.Minus(p.base[user])})
		}
	}
	slices.SortFunc(rows, func(a, b operations.PastLoad) int { return cmp.Compare(b.Bytes(), a.Bytes()) })
	const named = pastBusiest + pastThrottled
	if len(rows) <= named {
		return rows
	}
	slices.SortStableFunc(rows[pastBusiest:], func(a, b operations.PastLoad) int { return cmp.Compare(b.Throttled, a.Throttled) })
	others := operations.PastLoad{Start: p.start, User: operations.UsageOthers}
	for _, r := range rows[named:] {
		others.UserTotals = others.Plus(r.UserTotals)
	}
	return append(rows[:named], others)
}
