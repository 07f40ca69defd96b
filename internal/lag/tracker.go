package lag

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"
)

// Config configures a [Tracker]. The zero value selects the defaults.
type Config struct {
	// MaxTimes is the number of record timestamps that the groups with members share in one round; 2000 by default. The groups
	// without members share as many.
	MaxTimes int
	// Now returns the current time; time.Now by default.
	Now func() time.Time
}

const (
	defaultMaxTimes = 2000
	// keepUnused is how long a group or a partition is remembered after the last round that had it.
	keepUnused = 10 * time.Minute
	// A batch has about batchOffsets offsets, to judge by the one before, and at most maxBatchGroups groups.
	batchOffsets, firstBatchGroups, maxBatchGroups = 20_000, 32, 256
)

// Tracker computes the lag of groups. It remembers timestamps between calls of Each, which are called rounds. It is safe for
// concurrent use.
type Tracker struct {
	source Source
	cfg    Config

	mu     sync.Mutex // not held during a call of the source
	times  map[string]*groupTimes
	growth map[TopicPartition]*growth
}

// NewTracker returns a Tracker that asks source.
func NewTracker(source Source, cfg Config) *Tracker {
	if cfg.MaxTimes <= 0 {
		cfg.MaxTimes = defaultMaxTimes
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	return &Tracker{source: source, cfg: cfg, times: map[string]*groupTimes{}, growth: map[TopicPartition]*growth{}}
}

// round is one call of Each.
type round struct {
	*Tracker
	partitions map[string]map[int32]*partition
	batch      []GroupLag // reused, with its Lags
	ranks      []uint64   // reused by rank
	budget     budget
	dated      int // counts the groups that have had a share of a budget
	tails      int // counts the lookups of readTails
}

// partition is what a round knows of a partition. Its offsets are Unknown if they could not be read.
type partition struct {
	Extent
	growth    *growth // nil with unknown offsets
	tailAsked bool
}

// Each passes the lag of the groups to f: first of those with members, and otherwise in the given order. The argument of f is valid
// until it returns. With an error, some groups are missing, or some of their numbers are Unknown.
func (t *Tracker) Each(ctx context.Context, groups []Group, f func(*GroupLag)) (failure error) {
	t.forgetUnused()
	r := &round{Tracker: t, partitions: map[string]map[int32]*partition{}, batch: make([]GroupLag, min(len(groups), maxBatchGroups))}
	for _, empty := range []bool{false, true} {
		rest := slices.DeleteFunc(slices.Clone(groups), func(g Group) bool { return g.empty() != empty })
		r.budget = budget{lookups: t.cfg.MaxTimes, kept: keptPerLookup * t.cfg.MaxTimes, groups: len(rest)}
		for size := firstBatchGroups; len(rest) > 0; {
			if err := ctx.Err(); err != nil {
				return cmp.Or(failure, err)
			}
			n := min(size, len(rest))
			offsets, err := r.read(ctx, rest[:n], f)
			rest, failure = rest[n:], cmp.Or(failure, err)
			size = min(max(1, n*batchOffsets/max(1, offsets)), 2*n, maxBatchGroups)
		}
	}
	return failure
}

// read does the work of Each for one batch, and counts its offsets.
func (r *round) read(ctx context.Context, groups []Group, f func(*GroupLag)) (offsets int, _ error) {
	batch := r.batch[:len(groups)]
	for i, g := range groups {
		if batch[i] = (GroupLag{Group: g, Lags: batch[i].Lags[:0]}); cap(batch[i].Lags) > 4*batchOffsets/len(groups) {
			batch[i].Lags = nil // or each element would grow to the size of the largest group
		}
	}
	err := errors.Join(r.source.Commits(ctx, batch), r.measure(ctx, batch), r.readTails(ctx, batch), r.date(ctx, batch))
	for i := range batch {
		if offsets += len(batch[i].Lags); batch[i].Found {
			f(&batch[i])
		}
	}
	return offsets, err
}

// measure computes the lags in records.
func (r *round) measure(ctx context.Context, batch []GroupLag) error {
	var unread []TopicPartition
	for i := range batch {
		batch[i].sort()
		for lags := range batch[i].Topics {
			unread = r.link(lags, unread)
		}
	}
	err := r.readExtents(ctx, unread)
	for i := range batch {
		for lags := range batch[i].Topics {
			committing := slices.ContainsFunc(lags, func(l Lag) bool { return l.Committed != Unknown })
			for j := range lags {
				lags[j].measure(committing)
			}
		}
	}
	return err
}

// link gives the lags of one topic their partitions, and appends those that are new in this round to unread. So it does with a
// partition whose end was read for an earlier batch, and before a commit: the commit would seem to be past the end.
func (r *round) link(lags []Lag, unread []TopicPartition) []TopicPartition {
	known := r.partitions[lags[0].Topic]
	if known == nil {
		known = make(map[int32]*partition, len(lags))
		r.partitions[lags[0].Topic] = known
	}
	for i := range lags {
		l := &lags[i]
		if l.log = known[l.Partition]; l.log == nil {
			l.log = &partition{Extent: Extent{Unknown, Unknown}}
			known[l.Partition], unread = l.log, append(unread, l.TopicPartition)
		} else if l.log.End != Unknown && l.Committed > l.log.End {
			l.log.Extent, unread = Extent{Unknown, Unknown}, append(unread, l.TopicPartition)
		}
	}
	return unread
}

func (r *round) readExtents(ctx context.Context, unread []TopicPartition) error {
	if len(unread) == 0 {
		return nil
	}
	extents, err := r.source.Extents(ctx, unread)
	now := r.cfg.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range unread {
		if e, ok := extents[p]; ok {
			r.growth[p] = r.growth[p].with(e.End, now)
			*r.partitions[p.Topic][p.Partition] = partition{Extent: e, growth: r.growth[p]}
		}
	}
	return err
}

func (t *Tracker) forgetUnused() {
	since := t.cfg.Now().Add(-keepUnused)
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.times, func(_ string, g *groupTimes) bool { return g.used.Before(since) })
	maps.DeleteFunc(t.growth, func(_ TopicPartition, g *growth) bool { return g.sampled.Before(since) })
}
