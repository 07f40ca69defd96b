package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"kserver/engine/objstore"
)

// listLimit is the number of keys in one listing, and the most that S3 returns.
const listLimit = 1000

// Found is a segment whose records and index are in the store, whether a manifest names it or not.
type Found struct {
	Segment
	LeaderEpoch int32 // of the writer
	epochBefore int32 // the leader epoch of the offset before Base, or -1
}

// FindAll returns the complete segments that begin at an offset in [from, to), by that offset. objects says whether
// the partition has any records in the store. It reads the index of each segment.
func FindAll(ctx context.Context, store objstore.Store, p Partition, from, to int64) (found []Found, objects bool, _ error) {
	sizes := map[string]int64{}
	var indexes []Object
	for after, more := "", true; more; {
		listed, err := store.List(ctx, p.Prefix(), after, listLimit)
		if err != nil {
			return nil, false, err
		}
		for _, info := range listed {
			switch o, _ := p.ParseKey(info.Key); {
			case o.Suffix == LogSuffix:
				sizes[o.Name] = info.Size
			case o.Suffix == IndexSuffix && o.Base >= from && o.Base < to:
				indexes = append(indexes, o)
			}
			after = info.Key
		}
		more = len(listed) == listLimit
	}
	for _, o := range indexes {
		switch x, s, err := loadNamed(ctx, store, p, o.Name); {
		case err == nil && s.Bytes == sizes[o.Name]:
			found = append(found, Found{s, o.LeaderEpoch, x.EpochAt(s.Base - 1)})
		case err != nil && !Lost(err):
			return nil, false, err
		}
	}
	return found, len(sizes) > 0, nil
}

// Lost reports whether err means that an object is missing or damaged, however often one tries.
func Lost(err error) bool { return errors.Is(err, objstore.ErrNotFound) || errors.Is(err, ErrCorrupt) }

// Latest returns the segment that the last leader has uploaded last. found must not be empty.
func Latest(found []Found) Found {
	return slices.MaxFunc(found, func(a, b Found) int {
		return cmp.Or(cmp.Compare(a.LeaderEpoch, b.LeaderEpoch), cmp.Compare(a.End, b.End), cmp.Compare(a.Uploaded, b.Uploaded))
	})
}

// Rebuild makes a manifest from the objects of a partition that has lost its own, when there is no log to compare
// them with. The result has no writer and no topic, and is nil if the store has no records of the partition.
//
// Errors: ErrCorrupt if the segments have a gap, together with the manifest of those after it, and those of the store.
func Rebuild(ctx context.Context, store objstore.Store, p Partition) (*Manifest, error) {
	found, objects, err := FindAll(ctx, store, p, 0, math.MaxInt64)
	switch {
	case err != nil || !objects:
		return nil, err
	case len(found) == 0:
		return nil, fmt.Errorf("%s: %w: it is lost, and no segment has an intact index", p.ManifestKey(), ErrCorrupt)
	}
	byEnd := map[int64]Found{}
	for _, s := range found {
		if other, ok := byEnd[s.End]; !ok || other.LeaderEpoch < s.LeaderEpoch {
			byEnd[s.End] = s
		}
	}
	last := Latest(found)
	m := &Manifest{Partition: p, LeaderEpoch: last.LeaderEpoch}
	for s, ok := last, true; ok; s, ok = byEnd[s.Base] {
		m.Tail, m.Start = append(m.Tail, s.Segment), s.Base
	}
	if slices.Reverse(m.Tail); found[0].Base < m.Start {
		return m, fmt.Errorf("%s: %w: it is lost, and so is the segment before offset %d; to give up the records before that offset, "+
			"delete their objects", p.ManifestKey(), ErrCorrupt, m.Start)
	}
	return m, nil
}
