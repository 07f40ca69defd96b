package lag

import (
	"context"
	"math"
	"slices"
	"time"
)

// Report is the result of a round.
type Report struct {
	// Groups holds the lag of each group that was found, by topic and partition.
	Groups map[string][]Lag
	// UnknownAssignments holds the groups that could not be described. Their lag covers only committed partitions.
	UnknownAssignments map[string]bool
	// partial is set if a search for a timestamp has advanced, but not ended.
	partial bool
}

// ReadOnce is Read for a caller that has no later rounds. It repeats the round while that skips aborted records,
// even after an error, which may concern another group.
func ReadOnce(ctx context.Context, source Source, groups []Group) (Report, error) {
	t := NewTracker(source, Config{MaxTimes: math.MaxInt32})
	report, err := t.Read(ctx, groups)
	for report.partial && !nearDeadline(ctx) {
		next, nextErr := t.Read(ctx, groups)
		if ctx.Err() != nil { // a round that was cut off may know less than the one before
			break
		}
		report, err = next, nextErr
	}
	return report, err
}

func nearDeadline(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ok && time.Until(deadline) < time.Second
}

// Read is Each for a caller that needs all partitions at once. On error the report holds the partial result.
func (t *Tracker) Read(ctx context.Context, groups []Group) (Report, error) {
	report := Report{Groups: make(map[string][]Lag, len(groups)), UnknownAssignments: map[string]bool{}}
	err := t.Each(ctx, groups, func(g *GroupLag) {
		report.Groups[g.Name], report.partial = slices.Clone(g.Lags), report.partial || g.partial
		if g.UnknownAssignment {
			report.UnknownAssignments[g.Name] = true
		}
	})
	return report, err
}
