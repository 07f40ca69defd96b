// Package audit records logins, denied operations, deletions of records, resets of group offsets and changes
// to the cluster metadata, as one JSON line per event.
//
// Its volume is bounded. The first of a series of identical events is written immediately. Repeats are
// counted for a minute and then summarized in one line. A Log limits the number of distinct events
// that it tracks and the number of queued lines. Events over these limits are dropped, and the next
// line reports how many. A quarter of each limit is reserved for successes, so that a flood of
// failures cannot hide them.
//
// Callers never wait for the disk: Record queues a line, and a goroutine writes it.
package audit
