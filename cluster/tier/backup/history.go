package backup

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/protocol/operations"
)

// historyPrefix has an immutable object for each of Points.History. Brokers poll the points, so those only list the times.
const historyPrefix = "backup/history/"

func historyKey(taken time.Time) string {
	return fmt.Sprintf("%s%020d", historyPrefix, taken.UnixNano())
}

// historyName marks the entry of the stored Points.Copies that lists the history: its Point.Commits are the times in Unix
// nanoseconds. No topic can have this name.
const historyName = "(older recovery points)"

// takeHistory removes that entry from the copies, and returns its times.
func (p *Points) takeHistory() (times []time.Time) {
	p.Copies = slices.DeleteFunc(p.Copies, func(c *Copy) bool {
		if c.Name != historyName || c.Point == nil {
			return false
		}
		for _, nanos := range c.Point.Commits {
			times = append(times, time.Unix(0, nanos).UTC())
		}
		return true
	})
	return times
}

// withHistory returns the points as they are stored.
func (p Points) withHistory() *Points {
	entry := &Copy{Name: historyName, Point: &Point{}}
	for _, point := range p.History {
		entry.Point.Commits = append(entry.Point.Commits, point.Taken.UnixNano())
	}
	if len(p.History) > 0 {
		p.Copies = append(slices.Clip(p.Copies), entry)
	}
	return &p
}

// listHistory returns the times of all objects of the history, whether the points list them or not.
func listHistory(ctx context.Context, store objstore.Store) (times []time.Time, _ error) {
	for info, err := range list(ctx, store, historyPrefix) {
		if err != nil {
			return nil, err
		}
		if nanos, err := strconv.ParseInt(strings.TrimPrefix(info.Key, historyPrefix), 10, 64); err == nil {
			times = append(times, time.Unix(0, nanos).UTC())
		}
	}
	return times, nil
}

// loadHistory sets History and Damage. It reads only the points that known, which may be nil, lacks.
func (p *Points) loadHistory(ctx context.Context, store objstore.Store, times []time.Time, known *Points) error {
	cached := map[int64]*Point{}
	if known != nil {
		for _, point := range known.History { // not Safe: it gets its Spare when it joins the history
			cached[point.Taken.UnixNano()] = point
		}
	}
	for _, taken := range times {
		point := cached[taken.UnixNano()]
		if point == nil {
			point = &Point{}
			if _, err := get(ctx, store, historyKey(taken), point); manifest.Lost(err) {
				p.Damage = errors.Join(p.Damage, fmt.Errorf("the recovery point of %s: %w", taken.Format(time.RFC3339), err))
				continue
			} else if err != nil {
				return err
			}
		}
		p.History = append(p.History, point)
	}
	return nil
}

// Kept iterates over the points to which a restore can return, oldest first.
func (p *Points) Kept() iter.Seq[*Point] {
	return func(yield func(*Point) bool) {
		for _, point := range p.History {
			if !yield(point) {
				return
			}
		}
		if p.Safe != nil {
			yield(p.Safe)
		}
	}
}

// Publish makes the pending point the safe one. With keep, the one that it replaces joins the history.
func (p *Points) Publish(keep bool) {
	switch {
	case p.Safe == nil:
	case p.Safe.Cluster == p.Pending.Cluster && p.Safe.Generation != p.Pending.Generation:
		p.History = nil // after a claim, the same offset and leader epoch may mean another record
	case keep:
		p.History, p.retired = append(p.History, p.Safe), p.Safe
	}
	p.Safe, p.Pending, p.Failure = p.Pending, nil, nil
}

// ReturnTo makes a kept point the safe one, and gives up the later ones: a restore aborts transactions that they have as committed.
func (p *Points) ReturnTo(taken time.Time) (found bool) {
	if i := slices.IndexFunc(p.History, func(point *Point) bool { return point.Is(taken) }); i >= 0 {
		p.Safe, p.History, p.Pending, p.Waiting, p.Failure = p.History[i], p.History[:i], nil, nil, nil
	}
	return p.Safe.Is(taken)
}

// Expire removes the points that were taken before a time, and reports whether there were any.
func (p *Points) Expire(before time.Time) bool {
	n := len(p.History)
	p.History = slices.DeleteFunc(p.History, func(point *Point) bool { return point.Taken.Before(before) })
	return len(p.History) < n
}

// Marks returns the marks that the points and the copies have of a partition. An object stays while one of them needs it.
func (p *Points) Marks(of manifest.Partition) (marks []operations.Mark) {
	for point := range p.Kept() {
		marks = append(marks, point.Mark(of))
	}
	for _, c := range p.Copies {
		marks = append(marks, c.Point.Mark(of))
	}
	return slices.Compact(append(marks, p.Pending.Mark(of)))
}

// SweepHistory deletes the objects of the points that are no longer kept. An object is written only while its point is the safe
// one, so a point that was listed before the read, and that the read lacks, never comes back.
func SweepHistory(ctx context.Context, store objstore.Store) error {
	listed, err := listHistory(ctx, store)
	if err != nil {
		return err
	}
	var p Points
	if _, err := get(ctx, store, pointsKey, &p); err != nil {
		return err
	}
	kept := map[string]bool{}
	for _, taken := range p.takeHistory() {
		kept[historyKey(taken)] = true
	}
	var keys []string
	for _, taken := range listed {
		if key := historyKey(taken); !p.Safe.Is(taken) && !kept[key] {
			keys = append(keys, key)
		}
	}
	return deleteAll(ctx, store, keys)
}
