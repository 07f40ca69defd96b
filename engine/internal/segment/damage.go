package segment

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
)

// maxDamaged limits the corrupt ranges recorded per segment. At the limit, the rest of the segment counts as corrupt.
const maxDamaged = 64

// Span is the byte range [from, to) of a segment.
type Span struct{ From, To int64 }

// knownDamage lists the corrupt ranges that the scrubber found in a segment, by position.
type knownDamage struct {
	mu     sync.Mutex // leaf lock
	ranges []Span
}

// Damaged reports whether a corrupt range is known.
func (s *Segment) Damaged() bool { return s.damage.Load() != nil }

// AddDamage records a corrupt range. It returns false if the range is already known.
func (s *Segment) AddDamage(r Span) bool {
	s.damage.CompareAndSwap(nil, new(knownDamage))
	d := s.damage.Load()
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, known := range d.ranges {
		if known.From <= r.From && r.To <= known.To {
			return false
		}
	}
	if len(d.ranges) == maxDamaged-1 {
		r.To = 1<<63 - 1
	}
	d.ranges = append(d.ranges, r)
	slices.SortFunc(d.ranges, func(a, b Span) int { return cmp.Compare(a.From, b.From) })
	return true
}

// Intact returns the end of the undamaged prefix of [start, end), or ondisk.ErrCorrupt if start is in a
// corrupt range.
func (s *Segment) Intact(start, end int64) (int64, error) {
	d := s.damage.Load()
	if d == nil {
		return end, nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, r := range d.ranges {
		if r.From <= start && start < r.To {
			return start, fmt.Errorf("%w: %s: the batch at position %d is corrupt", ondisk.ErrCorrupt, s.Path(), start)
		}
		if start < r.From && r.From < end {
			return r.From, nil
		}
	}
	return end, nil
}

// NextIndexed returns the position of the first indexed batch after pos, or size if there is none.
func (s *Segment) NextIndexed(pos, size int64) int64 {
	f, err := s.file(offsetIndexFile, false)
	if err != nil {
		return size
	}
	for i := 0; ; i += index.BlockEntries {
		n := min(index.BlockEntries, s.offsets.Count()-i)
		if n <= 0 {
			return size
		}
		entries, err := s.offsets.ReadEntries(f, i, n, place.OnWorker)
		if err != nil {
			return size
		}
		for _, e := range entries {
			if at := int64(e.Position); at > pos && at < size {
				return at
			}
		}
	}
}
