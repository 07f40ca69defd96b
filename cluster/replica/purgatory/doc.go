// Package purgatory holds the requests that wait for a partition: produce requests wait for an offset
// to be acknowledged, and fetch requests wait for bytes. It is event-driven: the partition signals,
// and the waiters that are due run inside that call. A waiting request needs no goroutine and no
// polling. Its owner, the event loop, sets the timer for its deadline.
//
// An OffsetQueue completes, in order, the waiters for one rising offset (the high watermark or the
// durable end offset). Watchers holds waiters that check their own condition, such as enough bytes
// across several partitions. Delayed makes sure that an operation completes only once.
//
// Signals come from the committer's goroutine or from a loop; waiters must
// therefore not block and must not take the lock of the signalling partition.
package purgatory
