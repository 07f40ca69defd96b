// Package idset treats short lists of broker ids, such as an ISR, as sets. It keeps their order, and never writes to them.
package idset

import "slices"

// Select returns a new slice of the ids for which keep returns true.
func Select(ids []int32, keep func(int32) bool) []int32 {
	out := make([]int32, 0, len(ids))
	for _, id := range ids {
		if keep(id) {
			out = append(out, id)
		}
	}
	return out
}

// Without returns a new slice of the ids that are not among others.
func Without(ids []int32, others ...int32) []int32 {
	return Select(ids, func(id int32) bool { return !slices.Contains(others, id) })
}

// Equal reports whether a and b hold the same ids, in any order. Neither may have duplicates.
func Equal(a, b []int32) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(id int32) bool { return !slices.Contains(b, id) })
}
