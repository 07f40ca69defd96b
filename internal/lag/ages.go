package lag

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"
)

const (
	// keptPerLookup is how many timestamps are remembered for each one that a round may look up.
	keptPerLookup = 40
	// Whatever its share of the budget is, a group may look up one timestamp for each of minTopics topics.
	minTopics = 4
	// maxDatedGroups limits the groups that get ages in a round, unless Config.MaxTimes is higher.
	maxDatedGroups = 20_000
	// maxShares limits the parts into which a budget is divided. Among more groups, the first ones get more: the last are often abandoned.
	maxShares = 1000
)

// budget has what is left of a round's lookups and remembered timestamps, and counts the groups that are still to come. What a group
// does not need goes to those after it.
type budget struct{ lookups, kept, groups int }

// share returns the part of what is left that the next group may take.
func (b budget) share(left int) int { return left / min(b.groups, maxShares) }

// groupTimes has the timestamps that are remembered for a group. Tracker.mu guards it.
type groupTimes struct {
	records map[*growth]*recordTime // by partition
	used    time.Time
	visits  int
}

// recordTime is what is known of the first record that a group has not consumed. Times are in Unix milliseconds.
type recordTime struct {
	committed, first int64 // the group's offset, and the one at which the search began
	from             int64 // only markers and aborted records lie between first and this offset
	end              int64 // of the partition, at the last lookup
	since            int64 // the first round that has looked for the record
	time             int64 // if found
	visit            int   // the last of groupTimes.visits that needed it
	found            bool
	none             bool // no record follows before end
	unstable         bool // the record may still be aborted, so each round looks it up again
}

// of returns what is remembered of the record that waits in a partition, or nil.
func (g *groupTimes) of(l *Lag) *recordTime {
	if t := g.records[l.log.growth]; t != nil && t.committed == l.Committed && t.from >= l.Start {
		return t
	}
	return nil
}

// settled reports whether another lookup would tell nothing new. t may be nil.
func (t *recordTime) settled(l *Lag) bool {
	return t != nil && (t.found && !t.unstable || t.none && t.end == l.End)
}

// dating is a lag that gets its age in this round.
type dating struct {
	group *GroupLag
	lag   *Lag
	time  *recordTime
}

// date computes the lags in time, for the partitions of each group that are the most likely to have its oldest record.
func (r *round) date(ctx context.Context, batch []GroupLag) error {
	now := r.cfg.Now()
	var chosen []dating
	var positions []Position
	r.mu.Lock()
	for i := range batch {
		chosen = r.choose(&batch[i], now, chosen)
	}
	for _, d := range chosen {
		if !d.time.settled(d.lag) {
			positions = append(positions, Position{d.lag.TopicPartition, d.time.from})
		}
	}
	r.mu.Unlock()
	slices.SortFunc(positions, func(a, b Position) int { return cmp.Or(a.compare(b.TopicPartition), cmp.Compare(a.Offset, b.Offset)) })
	stamps, err := r.source.Times(ctx, slices.Compact(positions))
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, d := range chosen {
		d.finish(stamps, now.UnixMilli())
	}
	return err
}

// choose appends the partitions of a group whose timestamps are known or within its budget, and forgets the others. mu is held.
func (r *round) choose(g *GroupLag, now time.Time, chosen []dating) []dating {
	times := r.times[g.Name]
	if times == nil {
		times = &groupTimes{records: map[*growth]*recordTime{}}
	}
	times.used, times.visits = now, times.visits+1
	topics := r.rank(g, times)
	lookups, kept := max(r.budget.share(r.budget.lookups), min(topics, minTopics)), max(r.budget.share(r.budget.kept), minTopics)
	r.budget.groups, r.budget.kept = r.budget.groups-1, r.budget.kept-min(kept, len(r.ranks))
	if r.dated++; r.dated > max(maxDatedGroups, r.cfg.MaxTimes) || !g.Found {
		return chosen
	}
	for _, rank := range slices.Backward(r.ranks[max(0, len(r.ranks)-kept):]) {
		l := &g.Lags[rank%(1<<indexBits)]
		t := times.of(l)
		if t != nil {
			t.visit = times.visits
		}
		if !t.settled(l) {
			if lookups == 0 {
				continue
			}
			lookups, r.budget.lookups = lookups-1, r.budget.lookups-1
		}
		if t == nil {
			first, _ := l.next()
			t = &recordTime{committed: l.Committed, first: first, from: first, since: now.UnixMilli(), visit: times.visits}
			times.records[l.log.growth] = t
		}
		chosen = append(chosen, dating{g, l, t})
	}
	maps.DeleteFunc(times.records, func(_ *growth, t *recordTime) bool { return t.visit != times.visits })
	if r.times[g.Name] = times; len(times.records) == 0 {
		delete(r.times, g.Name)
	}
	return chosen
}

// A rank orders the partitions of a group by how much their age matters. From its highest bits, it has: whether the partition is
// the first of its topic, how long its record has waited, whether that record is known already, the lag in records, and the index in Lags.
const (
	indexBits, recordsBits = 24, 32
	rankKnown              = 1 << (indexBits + recordsBits)
	rankWaited             = rankKnown << 1
	rankFirst              = 1 << 63
)

// rank sets r.ranks to the rising ranks of the partitions with a waiting record, and counts their topics and g.MissingTimes. mu is held.
func (r *round) rank(g *GroupLag, times *groupTimes) (topics int) {
	r.ranks = r.ranks[:0]
	index := uint64(0)
	for lags := range g.Topics {
		before := len(r.ranks)
		for i := range lags {
			if rank, waits := times.rank(&lags[i]); waits {
				r.ranks = append(r.ranks, rank|index%(1<<indexBits))
				if lags[i].Behind == Unknown {
					g.MissingTimes++
				}
			}
			index++
		}
		if ranks := r.ranks[before:]; len(ranks) > 0 {
			ranks[slices.Index(ranks, slices.Max(ranks))] |= rankFirst
			topics++
		}
	}
	slices.Sort(r.ranks)
	return topics
}

// rank returns the rank of a partition, without rankFirst and the index. It also clears an Expired that counts only aborted records,
// and sets the age if only markers wait.
func (g *groupTimes) rank(l *Lag) (rank uint64, waits bool) {
	t := g.of(l)
	if t != nil && l.Expired > 0 && t.first == l.Committed {
		l.Expired, t.visit = 0, g.visits
	}
	offset, waits := l.next()
	if !waits {
		return 0, false
	}
	if l.log.onlyMarkers(offset) {
		l.Behind = 0
		return 0, l.End-offset > 1 // a lookup of its own keeps these offsets from counting as expired later
	}
	if t.settled(l) {
		rank = rankKnown
	}
	waited := l.log.growth.waited(offset)
	if l.Records == 1 && rank == 0 && l.log.growth.tail.end != l.End { // usually a transaction marker, which no commit passes
		waited = min(waited, 2)
	}
	return rank | uint64(waited)*rankWaited | uint64(min(l.Records, 1<<recordsBits-1))<<indexBits, true
}

// finish takes the result of the lookup, if there was one, and sets the age. Tracker.mu is held.
func (d dating) finish(stamps map[Position]Stamp, now int64) {
	l, t, missing := d.lag, d.time, d.lag.Behind == Unknown
	if at, ok := stamps[Position{l.TopicPartition, t.from}]; ok {
		if t.none {
			t.since = now
		}
		t.time, t.found, t.unstable, t.none = at.Time.UnixMilli(), !at.Time.IsZero(), at.Unstable, at.Time.IsZero() && !at.Partial
		t.from, t.end, d.group.partial = max(t.from, at.Next), l.End, d.group.partial || at.Partial
	}
	switch {
	case t.found:
		l.Behind = max(time.UnixMilli(now).Sub(time.UnixMilli(t.time)), 0) // a producer's clock may be ahead
		l.Stalled = min(time.Duration(now-t.since)*time.Millisecond, l.Behind)
	case t.settled(l):
		l.Behind = 0
		l.log.growth.tail.note(t.first, l.End)
	}
	if missing && l.Behind != Unknown {
		d.group.MissingTimes--
	}
}
