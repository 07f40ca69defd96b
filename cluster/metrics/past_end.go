package metrics

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"kserver/internal/lag"
	"kserver/internal/loglimit"
)

// A partition that loses its last records, in a power loss with write.caching or in an unclean election, may end before a group's
// committed offset. The group's lag is then 0, and some clients skip the new records up to that offset. The sign lasts only until
// the partition has grown again, so the broker looks for it by itself, and does not wait for a scrape.

const (
	// The checks pause for pastEndPause, or for pastEndFactor times as long as they take, up to pastEndMaxPause.
	pastEndPause    = 5 * time.Second
	pastEndMaxPause = 5 * time.Minute
	pastEndFactor   = 200
)

// PastEnd watches the groups that this broker coordinates for committed offsets past the end of their partitions.
type PastEnd struct {
	warning atomic.Pointer[string]
	lines   loglimit.Limiter[string] // by group
}

// Warnings describes the result of the last check. Any goroutine may call it.
func (w *PastEnd) Warnings() []string {
	if warning := w.warning.Load(); warning != nil {
		return []string{*warning}
	}
	return nil
}

// Watch checks the groups of s until s is closed.
func (w *PastEnd) Watch(s *GroupLag, logger *slog.Logger) {
	w.lines.Interval = time.Hour
	tracker := lag.NewTracker(s, lag.Config{RecordsOnly: true})
	var took, tookBefore time.Duration
	for pause := time.Second; ; {
		select {
		case <-s.stopped.Done():
			return
		case <-time.After(pause):
		}
		began := time.Now()
		w.check(s, tracker, logger)
		// One slow check may have met a timeout, and says nothing about the number of groups.
		took, tookBefore = time.Since(began), took
		pause = min(max(pastEndPause, pastEndFactor*min(took, tookBefore)), pastEndMaxPause)
	}
}

func (w *PastEnd) check(s *GroupLag, tracker *lag.Tracker, logger *slog.Logger) {
	ctx, cancel := context.WithTimeout(context.Background(), lagTimeout)
	defer cancel()
	var first string
	others := 0
	// An error leaves some ends unknown. Health reports the cause, such as a broker that is down.
	_ = s.each(ctx, tracker, func(g *lag.GroupLag) {
		for _, l := range g.Lags {
			if !l.PastEnd() {
				continue
			}
			if w.lines.Allow(g.Name, time.Now()) {
				logger.Warn("a committed offset is past the end of its partition", "group", g.Name, "topic", l.Topic,
					"partition", l.Partition, "offset", l.Committed, "end", l.End)
			}
			if first != "" {
				others++
				continue
			}
			first = fmt.Sprintf("group %.100q has committed offset %d in %s-%d, which ends at %d", g.Name, l.Committed, l.Topic, l.Partition, l.End)
		}
	})
	if first == "" {
		w.warning.Store(nil)
		return
	}
	if others > 0 {
		first += fmt.Sprintf(", and %d more offsets are past the end", others)
	}
	w.warning.Store(new(first + ": consumers may skip new records, so stop them and run kserver group reset-offsets"))
}
