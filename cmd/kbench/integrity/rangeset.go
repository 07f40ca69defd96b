package integrity

import (
	"fmt"
	"slices"
	"sort"
)

// MaxRanges bounds the intervals one RangeSet keeps. Acknowledgements arrive nearly in order, so a healthy run needs
// one; each failed batch adds one.
const MaxRanges = 100_000

// Range is a closed interval of sequence numbers. As JSON it is a pair.
type Range [2]int64

// RangeSet is a set of sequence numbers kept as sorted, disjoint, non-adjacent closed intervals. The zero value is
// empty. It is not safe for concurrent use.
type RangeSet struct {
	ranges []Range
}

// ErrTooManyRanges is returned when a set would need more than MaxRanges intervals.
var ErrTooManyRanges = fmt.Errorf("more than %d separate ranges of sequence numbers", MaxRanges)

// reaching returns the index of the first interval that holds seq or follows it.
func (s *RangeSet) reaching(seq int64) int {
	return sort.Search(len(s.ranges), func(i int) bool { return s.ranges[i][1] >= seq })
}

// Add adds the closed interval [from, to] to the set. Numbers that are already in the set are ignored.
func (s *RangeSet) Add(from, to int64) error {
	if from > to {
		panic(fmt.Sprintf("integrity: range [%d, %d] is empty", from, to))
	}
	n := len(s.ranges)
	i := s.reaching(from - 1) // the first interval that touches or follows [from, to]
	j := i
	for j < n && s.ranges[j][0] <= to+1 {
		from, to = min(from, s.ranges[j][0]), max(to, s.ranges[j][1])
		j++
	}
	if j == i && n >= MaxRanges {
		return ErrTooManyRanges
	}
	s.ranges = slices.Replace(s.ranges, i, j, Range{from, to})
	return nil
}

// Remove takes seq out of the set and reports whether it was there. Splitting an interval may exceed MaxRanges by
// the number of removals; callers bound what they add.
func (s *RangeSet) Remove(seq int64) bool {
	if !s.Contains(seq) {
		return false
	}
	i := s.reaching(seq)
	around := []Range{{s.ranges[i][0], seq - 1}, {seq + 1, s.ranges[i][1]}}
	s.ranges = slices.Replace(s.ranges, i, i+1, slices.DeleteFunc(around, func(r Range) bool { return r[0] > r[1] })...)
	return true
}

// Contains reports whether seq is in the set.
func (s *RangeSet) Contains(seq int64) bool {
	i := s.reaching(seq)
	return i < len(s.ranges) && s.ranges[i][0] <= seq
}

// Len returns how many sequence numbers are in the set.
func (s *RangeSet) Len() int64 {
	var n int64
	for _, r := range s.ranges {
		n += r[1] - r[0] + 1
	}
	return n
}

// Ranges returns the intervals in order. The slice belongs to the set and is valid until its next change.
func (s *RangeSet) Ranges() []Range { return s.ranges }

// overlap returns how many numbers of [from, to] are in the set and the first of them (-1 when none).
func (s *RangeSet) overlap(from, to int64) (n, first int64) {
	first = -1
	for i := s.reaching(from); i < len(s.ranges) && s.ranges[i][0] <= to; i++ {
		lo, hi := max(from, s.ranges[i][0]), min(to, s.ranges[i][1])
		if first < 0 {
			first = lo
		}
		n += hi - lo + 1
	}
	return n, first
}
