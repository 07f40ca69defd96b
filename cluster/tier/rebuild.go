package tier

import (
	"cmp"
	"fmt"
	"slices"

	"kserver/cluster/tier/manifest"
)

// gapError means that offsets of the log are neither in the store nor on this broker.
type gapError struct{ start, localStart int64 }

func (e *gapError) Error() string {
	return fmt.Sprintf("the store lacks records between offsets %d and %d, which are not on this broker either: "+
		"move the leadership to a replica that has them, or delete the records before offset %[2]d", e.start, e.localStart)
}

// chain is a run of contiguous segments, linked from the last to the first.
type chain struct {
	last   manifest.Segment
	before *chain
}

// rebuild replaces the segments of next with the longest run of objects that begins at the log start and is
// in the log's lineage. It reports whether the partition has objects at all. It reads every index, so
// it is not repeated after a gap until the log has changed.
func (l *leader) rebuild(next *manifest.Manifest) (objects bool, _ error) {
	gap := gapError{l.log.LogStartOffset(), l.log.LocalLogStartOffset()}
	if l.gap != nil && *l.gap == gap {
		return false, l.gap
	}
	segments, objects, err := l.findSegments(gap.start)
	if err != nil {
		return false, err
	}
	if gap.start < gap.localStart && (len(segments) == 0 || segments[len(segments)-1].End < gap.localStart) {
		l.gap = &gap
		return false, l.gap
	}
	next.Start, next.Pages, next.Tail = gap.start, nil, segments
	return objects, l.writePages(next)
}

func (l *leader) findSegments(start int64) (segments []manifest.Segment, objects bool, _ error) {
	sizes, indexes, err := l.listSegments()
	if err != nil {
		return nil, false, err
	}
	var longest *chain
	byEnd := map[int64]*chain{}
	for _, name := range indexes { // by base offset
		s, err := manifest.LoadSegment(l.ctx, l.m.cfg.Store, l.p.id, name)
		if err != nil && !lost(err) {
			return nil, false, err
		}
		c := &chain{last: s, before: byEnd[s.Base]}
		if err != nil || s.Bytes != sizes[name] || s.End <= start || s.Base > start && c.before == nil ||
			!l.inLineage(s, l.log.LogEndOffset()) {
			continue
		}
		if byEnd[s.End] = c; longest == nil || s.End > longest.last.End {
			longest = c
		}
	}
	for c := longest; c != nil; c = c.before {
		segments = append(segments, c.last)
	}
	slices.SortFunc(segments, func(a, b manifest.Segment) int { return cmp.Compare(a.Base, b.Base) })
	return segments, len(sizes) > 0, nil
}

// listSegments returns the sizes of the partition's record objects by name, and the names of its indexes.
func (l *leader) listSegments() (sizes map[string]int64, indexes []string, _ error) {
	sizes = map[string]int64{}
	for after := ""; ; {
		listed, err := l.m.cfg.Store.List(l.ctx, l.p.id.Prefix(), after, listLimit)
		if err != nil {
			return nil, nil, err
		}
		for _, info := range listed {
			switch o, _ := l.p.id.ParseKey(info.Key); o.Suffix {
			case manifest.LogSuffix:
				sizes[o.Name] = info.Size
			case manifest.IndexSuffix:
				indexes = append(indexes, o.Name)
			}
			after = info.Key
		}
		if len(listed) < listLimit {
			return sizes, indexes, nil
		}
	}
}
