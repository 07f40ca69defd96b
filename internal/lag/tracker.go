package lag

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"time"
)

// Config configures a [Tracker]. The zero value selects the defaults.
type Config struct {
	// MaxTimes limits the record timestamps that one Read looks up; 1000 by default.
	MaxTimes int
	// Now returns the current time; time.Now by default.
	Now func() time.Time
}

const (
	defaultMaxTimes = 1000
	// keepUnused is how long the time of a record is kept after the last round that needed it.
	keepUnused = 10 * time.Minute
)

// Tracker computes the lag of groups. It caches record timestamps between calls of Read, which are
// called rounds. It is safe for concurrent use.
type Tracker struct {
	source Source
	cfg    Config

	mu    sync.Mutex
	times map[Position]*recordTime
	swept time.Time // when unused times were last removed
}

// recordTime is what is known of the first record that a group has not consumed. Tracker.mu guards it.
type recordTime struct {
	time     time.Time // zero: not known yet
	since    time.Time // the first round that needed the timestamp
	used     time.Time // the last round that needed it
	end      int64     // the partition's end offset in that round
	from     int64     // only markers and aborted records lie between the position and this offset
	none     bool      // no record follows before end
	unstable bool      // the record may still be aborted, so each round looks it up again
}

// NewTracker returns a Tracker that asks source.
func NewTracker(source Source, cfg Config) *Tracker {
	if cfg.MaxTimes <= 0 {
		cfg.MaxTimes = defaultMaxTimes
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	return &Tracker{source: source, cfg: cfg, times: make(map[Position]*recordTime)}
}

// Lag is a group's lag in one partition.
type Lag struct {
	TopicPartition
	// Committed is the offset of the first record that the group has not consumed, or Unknown before the
	// first commit.
	Committed int64
	// Start and End are the partition's offset range, or Unknown.
	Start, End int64
	// Records is how many offsets lie between Committed and End, or Unknown. Without a commit it is Waiting, or 0 if
	// the group commits other partitions of the topic: the member has then probably started at the end.
	Records int64
	// Waiting counts all records of a partition without a commit.
	Waiting int64
	// Expired counts the records that were deleted before the group consumed them. A single offset does
	// not count: it is usually a transaction marker, which many consumers never commit.
	Expired int64
	// Behind is the age of the first record that the group has not consumed, 0 if it has consumed all, or Unknown.
	Behind time.Duration
	// Stalled is how long this Tracker has seen that record wait.
	Stalled time.Duration
}

// Report is the result of a round.
type Report struct {
	// Groups holds the lag of each group that was found, by topic and partition.
	Groups map[string][]Lag
	// UnknownAssignments holds the groups that could not be described. Their lag covers only committed partitions.
	UnknownAssignments map[string]bool
	// MissingTimes counts the record timestamps that later rounds still have to look up.
	MissingTimes int
	// partial is set if a search for a timestamp has advanced, but not ended.
	partial bool
}

// ReadOnce is Read for a caller that has no later rounds. It repeats the round while that skips aborted records,
// even after an error, which may concern another group.
func ReadOnce(ctx context.Context, source Source, groups []Group) (Report, error) {
	t := NewTracker(source, Config{MaxTimes: math.MaxInt})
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

// Read computes the lag of groups. On error the report holds the partial result.
func (t *Tracker) Read(ctx context.Context, groups []Group) (Report, error) {
	report := Report{Groups: make(map[string][]Lag, len(groups))}
	commits, commitsErr := t.source.Commits(ctx, groups)
	if e, ok := errors.AsType[assignmentError](commitsErr); ok {
		report.UnknownAssignments = e.groups
	}
	wanted := make(map[TopicPartition]struct{})
	for _, partitions := range commits {
		for p := range partitions {
			wanted[p] = struct{}{}
		}
	}
	if len(wanted) == 0 {
		for name := range commits {
			report.Groups[name] = nil
		}
		return report, commitsErr
	}
	extents, extentsErr := t.source.Extents(ctx, slices.Collect(maps.Keys(wanted)))
	for name, partitions := range commits {
		list, committing := make([]Lag, 0, len(partitions)), make(map[string]bool)
		for p, c := range partitions {
			committing[p.Topic] = committing[p.Topic] || c.Offset != Unknown
		}
		for p, c := range partitions {
			list = append(list, measure(p, c, extents, committing[p.Topic]))
		}
		slices.SortFunc(list, func(a, b Lag) int {
			return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
		report.Groups[name] = list
	}
	now := t.cfg.Now()
	fetched, timesErr := t.source.Times(ctx, t.missing(now, report.Groups))
	report.MissingTimes = t.fillIn(now, report.Groups, fetched)
	for _, at := range fetched {
		report.partial = report.partial || at.Partial
	}
	return report, errors.Join(commitsErr, extentsErr, timesErr)
}

// measure computes the lag in records. committing says whether the group has any commit in the topic.
func measure(p TopicPartition, c Commit, extents map[TopicPartition]Extent, committing bool) Lag {
	l := Lag{TopicPartition: p, Committed: c.Offset, Start: Unknown, End: Unknown, Records: c.Records, Behind: Unknown}
	if e, ok := extents[p]; ok {
		l.Start, l.End = e.Start, e.End
		if c.Offset == Unknown {
			if l.Waiting, l.Records = e.End-e.Start, 0; !committing {
				l.Records = l.Waiting
			}
		} else if l.Records < 0 {
			l.Records = max(e.End-c.Offset, 0)
		}
		if c.Offset != Unknown && e.Start-c.Offset > 1 {
			l.Expired = e.Start - c.Offset
		}
	}
	if l.Records == 0 {
		l.Behind = 0
	}
	return l
}

// next returns the position of the first record that the group has not consumed. ok is false if there
// is none, or if the partition's or the group's offsets are unknown.
func (l *Lag) next() (p Position, ok bool) {
	// Records before the start are deleted.
	p = Position{l.TopicPartition, max(l.Committed, l.Start)}
	return p, l.Committed != Unknown && l.Records > 0 && p.Offset < l.End
}

// missing returns the positions that need a timestamp lookup in this round. They are sorted by
// waiting time and then by lag, both descending.
func (t *Tracker) missing(now time.Time, groups map[string][]Lag) []Position {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.removeUnused(now)
	type want struct {
		Position
		since   time.Time
		records int64
	}
	var list []want
	listed := make(map[Position]bool)
	for _, lags := range groups {
		for i := range lags {
			l := &lags[i]
			p, ok := l.next()
			if !ok {
				continue
			}
			r := t.times[p]
			if r == nil || l.End < r.end {
				// If the end offset went back, the partition was recreated or truncated, and the cached
				// timestamp is stale.
				r = &recordTime{since: now, from: p.Offset}
				t.times[p] = r
			}
			r.used, r.end, r.none = now, l.End, r.none && l.End == r.end
			if (r.time.IsZero() && !r.none || r.unstable) && !listed[p] {
				listed[p] = true
				list = append(list, want{Position{p.TopicPartition, r.from}, r.since, l.Records})
			}
		}
	}
	slices.SortFunc(list, func(a, b want) int {
		return cmp.Or(a.since.Compare(b.since), cmp.Compare(b.records, a.records), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	list = list[:min(len(list), t.cfg.MaxTimes)]
	positions := make([]Position, len(list))
	for i, w := range list {
		positions[i] = w.Position
	}
	return positions
}

// removeUnused drops the timestamps that no round has needed for keepUnused. The caller holds t.mu.
func (t *Tracker) removeUnused(now time.Time) {
	if now.Sub(t.swept) < keepUnused/10 {
		return
	}
	t.swept = now
	maps.DeleteFunc(t.times, func(_ Position, r *recordTime) bool { return now.Sub(r.used) > keepUnused })
}

// fillIn caches the fetched timestamps and computes the lag in time. It returns the number of unknown
// timestamps.
func (t *Tracker) fillIn(now time.Time, groups map[string][]Lag, fetched map[Position]Stamp) (unknown int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, lags := range groups {
		for i := range lags {
			l := &lags[i]
			if old := t.times[Position{l.TopicPartition, l.Committed}]; l.Expired > 0 && old != nil && old.from >= l.Start {
				l.Expired, old.used = 0, now // all were aborted
			}
			p, ok := l.next()
			if !ok {
				continue
			}
			if r := t.times[p]; r != nil {
				if at, ok := fetched[Position{p.TopicPartition, r.from}]; ok {
					r.time, r.unstable, r.none, r.from = at.Time, at.Unstable, at.Time.IsZero() && !at.Partial, max(r.from, at.Next)
					if r.none {
						r.since = now
					}
				}
			}
			switch r := t.times[p]; {
			case r != nil && !r.time.IsZero():
				l.Behind = max(now.Sub(r.time), 0) // a producer's clock may be ahead
				l.Stalled = min(now.Sub(r.since), l.Behind)
			case r != nil && r.none:
				l.Behind = 0
			default:
				unknown++
			}
		}
	}
	return unknown
}
