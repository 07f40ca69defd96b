// Package engine stores partitions on disk. A Log is a sequence of record batches in segment files of
// Kafka's format, with indexes, producer state and leader epochs. A LogManager owns the logs of all
// log directories. It makes appends durable and runs recovery, retention, compaction, scrubbing and
// checkpoints.
//
// The package builds on record batches (protocol/recordbatch), files (engine/vfs), page cache hints
// (pagecache), and the layers in DESIGN.md. Package inspect reads a log
// directory without a LogManager. The engine knows nothing about requests, connections, topic
// metadata, replication or groups. Callers authorize appends and reads, and set the high watermark.
// Log is defined, and its methods are documented, in engine/internal/partlog.
//
//	append:  bytes -> ValidateProduce -> [append lock] producer checks, offsets, one write, indexes
//	                                  -> committer round -> DurableListener
//	read:    offset -> memory of the newest batches, or offset index and batch headers -> Range (file, position, size)
//
// A Range pins its segment, so its bytes stay readable after a roll, retention or deletion. Finding a
// Range reads no record data.
//
// # Durability
//
// With flush.messages=1, the default, DurableEndOffset and the DurableListener report only synced
// bytes. Each directory has one committer, which does group commit in rounds: it syncs all logs
// written since the previous round began, then advances their durable end offsets. A round that covers
// many logs may sync one commit journal instead of each segment.
//
// A failed write or sync takes the directory offline: all its logs fail with ErrStorage until the
// broker restarts. A full disk or a lack of file descriptors fails only the affected operation. An
// unreadable file affects only its own log.
//
// # Concurrency
//
// Everything exported is safe for concurrent use. Each directory has five goroutines for its commits and
// its other background work; large commit rounds start a few more. Each manager has a mover, a scrubber and
// the cleaner threads (log.cleaner.threads). After a crash, temporary goroutines recover the logs
// (num.recovery.threads.per.data.dir). There is no goroutine per log. DESIGN.md gives the lock order,
// and FORMAT.md describes every file on disk.
package engine
