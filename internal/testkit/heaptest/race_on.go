//go:build race

package heaptest

// Race reports whether the race detector is on. Objects are then larger, and sync.Pool drops items on purpose.
const Race = true
