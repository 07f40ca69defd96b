package link

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"kserver/protocol/operations"
)

// returnOverdue is how long the rounds of a group may fail before the link has a problem.
const returnOverdue = 30 * time.Second

// returnReport is the returns of one broker, or of all, for a status and a promotion.
type returnReport struct {
	// Groups are those whose offsets the source follows. AgeMs is the age of the oldest copy there, or operations.Unknown.
	Groups []string `json:"groups,omitzero"`
	AgeMs  int64    `json:"age_ms"`
	// Failures has the groups whose rounds keep failing.
	Failures reasons `json:"failures"`
}

func (r *returns) report(now time.Time) *returnReport {
	report := &returnReport{}
	if !r.listed {
		report.AgeMs = operations.Unknown
	}
	var failures []operations.Reason
	for _, name := range slices.Sorted(maps.Keys(r.groups)) {
		g := r.groups[name]
		if g.err != nil && (isStop(g.err) || now.Sub(g.failingSince) > returnOverdue) {
			failures = append(failures, notReturned(name, g.err))
		}
		switch {
		case g.asOf.IsZero():
			report.AgeMs = operations.Unknown
		case g.hasMoved():
			report.addAge(max(0, now.Sub(g.asOf).Milliseconds()))
		}
		if g.hasMoved() {
			report.Groups = append(report.Groups, name)
		}
	}
	report.Failures = listOf(failures)
	return report
}

func notReturned(name string, err error) operations.Reason {
	return operations.Reason{Group: name, Reason: "the offsets that it commits here are not copied back to the source: " + sentence(err)}
}

func (r *returnReport) addAge(ms int64) { r.AgeMs = known(r.AgeMs, ms, max(r.AgeMs, ms)) }

// add adds the report of a broker. It is nil if the broker has not responded, or runs 0.9.0, which copies nothing back.
func (r *returnReport) add(other *returnReport) {
	other = cmp.Or(other, &returnReport{AgeMs: operations.Unknown})
	r.Groups, r.Failures = append(r.Groups, other.Groups...), concat(r.Failures, other.Failures)
	r.addAge(other.AgeMs)
}
