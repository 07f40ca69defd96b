// Package cache keeps what readers of remote segments need on this broker: chunks of records in local
// files, and pages and indexes in memory. Both are bounded in bytes. It does not know which object
// holds an offset.
//
// No lookup waits. On a miss it queues a load, returns ErrPending, and wakes the caller's Waiter when
// it is worth asking again. All readers of an object share one load, which outlives their requests.
//
//	queued --> loading --> ready --> evicted
//	   ^           \-----> failed --(retryBackoff)--> idle --(forgetAfter)--> removed
//	   \----------------------------- next lookup ----/
//
// From a failure until the next success, lookups return that failure, also during a retry.
//
// # Files
//
// A download reserves its bytes first, and its file counts until it is deleted, so the directory never
// exceeds Config.Bytes. A file is served only after its checksum has matched, and is not evicted
// while a range pins it, unless that has lasted for stallTime and a reader has no other room. Nothing is
// synced, and a new Cache deletes the files of the previous one. Records that their log no longer has
// are deleted also when there is room (expiry.go).
//
// # Concurrency
//
// All methods are safe for concurrent use. Cache.mu is never held during I/O or while a Waiter runs.
// Only the methods of Chunk that read records can block, and only on the local disk.
package cache
