// Package rowsort sorts the rows of commands and pages. Package slices is faster, but adds about 15 KB to the program for each type
// that it sorts, and nearly every table has its own.
package rowsort

import "sort"

// By is like slices.SortFunc, and returns rows.
func By[T any](rows []T, compare func(a, b T) int) []T {
	sort.Slice(rows, func(i, j int) bool { return compare(rows[i], rows[j]) < 0 })
	return rows
}

// StableBy is like slices.SortStableFunc, and returns rows.
func StableBy[T any](rows []T, compare func(a, b T) int) []T {
	sort.SliceStable(rows, func(i, j int) bool { return compare(rows[i], rows[j]) < 0 })
	return rows
}
