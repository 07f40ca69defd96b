// Package pagecache manages the page cache for files that are sent to clients. It reports whether a
// file range can be sent without waiting for the disk, loads cold ranges in the background, evicts
// them again once catch-up readers have passed them, and starts writeback early. It knows files and
// byte ranges, and nothing of Kafka.
//
// Warmer.Ready asks the kernel whether a range is cached: cachestat(2), and preadv2(RWF_NOWAIT) of one byte
// in the first and last page, take about 1 us. A table tracks the aligned 256 KiB pieces that are being
// loaded, or were loaded or found recently. It decides what to read ahead and what to drop. It also stands in for
// the kernel's answer on a file system that supports neither call, or where they do not find the pages that were just read.
//
// A cold range is loaded by background goroutines:
//
//	Ready -> stream's queue -> device: round-robin, within its budget -> read -> wake
//	           ^ read-ahead for sequential readers                       ^ yields to commits
//
// A piece is dropped from the page cache if the Warmer loaded it, its reader has passed it, no
// other reader is near, and it is not in the tail of a log. The drop waits until another 8 MiB of
// pieces have been passed. Catch-up readers therefore leave the page cache as they found it, and
// the data that producers write and tail consumers read stays cached. A frequently read file also
// stays cached. A file counts as such once twice its size has been dropped and its readers have
// never paused for a minute.
//
// Ready can be wrong if the kernel evicts a page between the probe and the send, or, before Linux 6.5, a page
// between the first and the last. This costs the sender one stall and never causes wrong data.
//
// Background work that reads whole files uses a Scan, which evicts the pages that its reads have loaded.
//
// Marks remember which cached bytes this process has written or verified, so that a file's checksums are verified once for all its
// readers. They take at most 16 entries for each file.
//
// # Why these budgets
//
// A disk serves requests roughly in order, so a sync queued after 8 MiB of reads has to wait for
// them. The table shows the p50 and p99 latency of a 4 KiB fdatasync issued every 2 ms, and the
// read throughput, on a 1.5 GB/s virtual disk with these concurrent reads:
//
//	nothing                  0.32  0.66 ms
//	8 at a time of 1 MiB       67    80 ms   1.45 GB/s
//	2 at a time of 1 MiB      3.8    22 ms   1.40 GB/s
//	2 at a time of 256 KiB   1.11  1.91 ms   1.17 GB/s
//	the same, yielding       0.43  1.42 ms   1.08 GB/s
//
// So while a device has commits (file syncs), 512 KiB are in flight, plus what it has lately read in 2 ms. Each read waits
// up to a millisecond for a running commit.
//
// diskpolicy also limits the rate of reads while they delay commits. The small budget does not apply to readers that are slower than
// the producers.
//
// # Concurrency
//
// Everything but a Scan is safe for concurrent use. No function waits for the disk, except
// Warmer.Close, and StartWriteback when the device queue is full. A Warmer has one lock, which is
// held briefly and never during file I/O (only during an fstat). The only lock taken under it is
// that of a diskpolicy.Sampler. A Warmer's goroutines exist only while there is work, and the budgets bound
// their number. File's methods are called without a lock.
//
// Files: warmer.go has Ready; piece.go, stream.go, survey.go and device.go track pieces, readers
// and devices; work.go loads and drops pieces; disk.go
// and hints.go make the system calls; scan.go has Scan; marks.go has Marks, and watcher.go sees other programs for them.
package pagecache
